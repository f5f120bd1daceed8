package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// scopeVerbs are those of `mesh scopes`.
var scopeVerbs = []verb{{
	use: "list", short: "Show all scopes that are declared",
	long:    "Shows all scopes that are declared. STATE tells why nobody leads one, or what its leader is asked for.",
	example: "  omnirelay mesh scopes list -o wide",
	flags:   "watch", run: lists((*asker).scopes),
}, {
	use: "declare SCOPE...", short: "Declare scopes, so that a leader is elected for each",
	long: "Declares scopes, so that a leader is elected for each among those who stand for it. Declaring stands for\n" +
		"nothing: a service does that with the SDK, any command with `omnirelay mesh run`. A scope that is declared\n" +
		"already stays as it is.",
	example: "  omnirelay mesh scopes declare billing/nightly",
	roles:   adminRoles, timeout: handOverTimeout, run: (*asker).declare,
}, {
	use: "retire SCOPE...", short: "Have scopes given up by their leaders and forgotten",
	long: "Asks the leaders of scopes to finish, stop, and give them up, and waits until the scopes are gone. That cannot\n" +
		"be withdrawn. A scope that the settings of nodes declare comes back when one of them starts.",
	example: "  omnirelay mesh scopes retire billing/nightly",
	roles:   adminRoles, timeout: handOverTimeout, until: "the scopes are gone",
	flags: "within no-wait", names: (*asker).scopes, run: (*asker).retire,
}}

func (a *asker) scopes(ctx context.Context) (*list, error) { return a.scopesNamed(ctx, "") }

// scopesNamed is who leads the scope with an id, or all, or why nobody does.
func (a *asker) scopesNamed(ctx context.Context, id string) (*list, error) {
	answer, err := a.ListScopes(ctx, &controlpb.ListScopesRequest{Scope: id})
	l := &list{answer: answer, heads: "SCOPE LEADER TERM FENCE SINCE STATE | EXPIRES ADDRESS KIND PREFERRED FAILOVER LABELS", volatile: 6}
	for _, s := range answer.GetScopes() {
		t, failover := s.GetLeader(), "lease"
		if s.GetFailover() == controlpb.Failover_FAILOVER_FAST {
			failover = "fast"
		}
		l.add(s.GetId(), state(cmp.Or(t.GetLeaderId(), "nobody")), t.GetTerm(), t.GetFenceToken(), cmp.Or(t.GetIssuedAt(), s.GetVacancy().GetSince()),
			warning(scopeState(s)), t.GetExpiresAt(), t.GetAddress(), s.GetKind(), s.GetPreferredMember(), failover, labelsText(s.GetLabels()))
	}
	if len(l.rows) == 0 {
		l.foot = "no scope is declared; " + a.hint("mesh", "scopes", "declare", "SCOPE") + " declares one"
	}
	return l, err
}

// scopeState is why nobody leads a scope, or what its leader is asked for.
func scopeState(s *controlpb.Scope) string {
	switch since := clock(s.GetHandOver().GetSince().AsTime()); {
	case s.GetLeader() == nil:
		return whyVacant(s)
	case s.GetRetiring():
		return "is being retired"
	case s.GetHandOver().GetPreparing():
		return "is to be handed over once the next leader has prepared, since " + since
	case s.GetHandOver().GetToMember() != "":
		return "is being handed over to " + s.GetHandOver().GetToMember() + " since " + since
	case s.GetHandOver() != nil:
		return "is being handed over since " + since
	}
	return "-"
}

// whyVacant is why nobody leads a scope.
func whyVacant(s *controlpb.Scope) string {
	member := s.GetVacancy().GetMemberId()
	switch reason := s.GetVacancy().GetReason(); reason {
	case registry.VacantNobodyStands:
		return "nobody stands for it"
	case registry.VacantForming:
		return "the cluster waits for more of its first members"
	case registry.VacantRests:
		return member + " stands for it, and what it did there still runs or has just failed"
	case registry.VacantFull:
		return member + " stands for it and leads as many scopes as one may"
	case registry.VacantCordoned:
		return member + " stands for it and is cordoned"
	default:
		return member + " stands for it and may not be elected: " + reason
	}
}

func (a *asker) declare(ctx context.Context) error {
	request := &controlpb.DeclareScopesRequest{RequestId: a.requestID, Why: a.why, OnlyNew: true}
	for _, id := range a.args {
		request.Scopes = append(request.Scopes, &controlpb.ScopeSpec{Id: id})
	}
	answer, err := a.DeclareScopes(ctx, request)
	if err != nil || a.forPrograms() {
		return a.resultOr(err, answer, "")
	}
	there, err := a.declared(ctx)
	if err != nil {
		return fmt.Errorf("declared; who leads cannot be told: %w", err)
	}
	for _, s := range there {
		said := fmt.Sprintf("%s is declared; nobody leads it: %s", s.GetId(), whyVacant(s))
		if s.GetLeader() != nil {
			said = fmt.Sprintf("%s is declared, and %s leads it", s.GetId(), s.GetLeader().GetLeaderId())
		} else if s.GetVacancy().GetReason() == registry.VacantNobodyStands {
			said = fmt.Sprintf("%s is declared; whoever stands for it first leads it, as %s does", s.GetId(), a.hint("mesh", "run", "--scope", s.GetId(), "--", "COMMAND"))
		}
		if err := a.result(answer, "%s", said); err != nil {
			return err
		}
	}
	return nil
}

// declared reads which of the scopes on the command line there are.
func (a *asker) declared(ctx context.Context) ([]*controlpb.Scope, error) {
	answer, err := a.current(ctx, "")
	return slices.DeleteFunc(answer.GetScopes(), func(s *controlpb.Scope) bool { return !slices.Contains(a.args, s.GetId()) }), err
}

func (a *asker) retire(ctx context.Context) error {
	there, err := a.declared(ctx)
	if err != nil {
		return err
	}
	for _, id := range a.args {
		if !slices.ContainsFunc(there, func(s *controlpb.Scope) bool { return s.GetId() == id }) {
			if _, err := a.current(ctx, id); err != nil { // the refusal suggests similar names
				return err
			}
		}
	}
	asked, err := a.RetireScopes(ctx, &controlpb.RetireScopesRequest{RequestId: a.requestID, Scopes: a.args, Why: a.why, Within: a.deadline})
	if err != nil || a.noWait {
		return a.resultOr(err, asked, "the leaders of %s are asked to give up; %s shows what is left", some(a.args), a.hint("mesh", "scopes", "list"))
	}
	return a.await(ctx, func(ctx context.Context) error {
		left, err := a.declared(ctx)
		switch {
		case err != nil:
			return err
		case len(left) == 0:
			return a.result(asked, "%s: retired", some(a.args))
		case !left[0].GetRetiring():
			return fmt.Errorf("%s was retired and is declared again: the settings of a node declare it, or somebody did", left[0].GetId())
		}
		return a.pending("%s is finishing what it does for %s", left[0].GetLeader().GetLeaderId(), left[0].GetId())
	})
}
