package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/terminal"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func newScopesCommand() *cobra.Command {
	return newGroup("scopes", "The scopes that leaders are elected for",
		newScopesListCommand(), newScopesDeclareCommand(), newScopesRetireCommand())
}

func newScopesListCommand() *cobra.Command {
	c := &listCommand{}
	c.look = c.scopes
	return c.command(&cobra.Command{
		Use:     "list",
		Short:   "Show all scopes that are declared",
		Long:    "Shows all scopes that are declared. STATE tells why nobody leads one, or what its leader is asked for.",
		Example: "  omnirelay mesh scopes list -o wide",
	}, c.run)
}

func (a *asker) scopes(ctx context.Context) (proto.Message, *list, error) {
	return a.scopesNamed(ctx, "")
}

// scopesNamed is who leads the scope with an id, or all, or why nobody does.
func (a *asker) scopesNamed(ctx context.Context, id string) (proto.Message, *list, error) {
	answer, err := a.ListScopes(ctx, &controlpb.ListScopesRequest{Scope: id})
	l := &list{heads: []string{"SCOPE", "LEADER", "TERM", "FENCE", "SINCE", "STATE"}, volatile: "EXPIRES",
		empty: "no scope is declared; " + a.hint("mesh", "scopes", "declare", "SCOPE") + " declares one"}
	if a.wide() {
		l.heads = append(l.heads, "EXPIRES", "ADDRESS", "KIND", "PREFERRED", "FAILOVER", "LABELS")
	}
	for _, s := range answer.GetScopes() {
		token, leader := s.GetLeader(), terminal.Cell{Text: s.GetLeader().GetLeaderId()}
		row := terminal.Text(number(token.GetTerm()), number(token.GetFenceToken()), at(token.GetIssuedAt()))
		if token == nil {
			row, leader = terminal.Text("-", "-", at(s.GetVacancy().GetSince())), terminal.Cell{Text: "nobody", Style: terminal.Red}
		}
		row = append([]terminal.Cell{{Text: s.GetId()}, leader}, append(row, terminal.Cell{Text: scopeState(s), Style: terminal.Yellow})...)
		if a.wide() {
			failover := "lease"
			if s.GetFailover() == controlpb.Failover_FAILOVER_FAST {
				failover = "fast"
			}
			row = append(row, terminal.Text(at(token.GetExpiresAt()), dash(token.GetAddress()), s.GetKind(), dash(s.GetPreferredMember()), failover, labelsText(s.GetLabels()))...)
		}
		l.rows = append(l.rows, row)
	}
	return answer, l, err
}

// scopeState is why nobody leads a scope, or what its leader is asked for.
func scopeState(s *controlpb.Scope) string {
	switch {
	case s.GetLeader() == nil:
		return whyVacant(s)
	case s.GetRetiring():
		return "is being retired"
	case s.GetHandOver().GetPreparing():
		return "is to be handed over once the next leader has prepared, since " + at(s.GetHandOver().GetSince())
	case s.GetHandOver().GetToMember() != "":
		return "is being handed over to " + s.GetHandOver().GetToMember() + " since " + at(s.GetHandOver().GetSince())
	case s.GetHandOver() != nil:
		return "is being handed over since " + at(s.GetHandOver().GetSince())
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

// scopesCommand is `mesh scopes declare` and `retire`.
type scopesCommand struct {
	change
	ids []string
}

func newScopesDeclareCommand() *cobra.Command {
	c := &scopesCommand{}
	return c.command(&cobra.Command{
		Use:   "declare SCOPE...",
		Short: "Declare scopes, so that a leader is elected for each",
		Long: "Declares scopes, so that a leader is elected for each among those who stand for it. Declaring stands for\n" +
			"nothing: a service does that with the SDK, any command with `omnirelay mesh run`. A scope that is declared\n" +
			"already stays as it is.",
		Example: "  omnirelay mesh scopes declare billing/nightly",
	}, "", c.declare)
}

func newScopesRetireCommand() *cobra.Command {
	c := &scopesCommand{}
	cmd := c.command(&cobra.Command{
		Use:   "retire SCOPE...",
		Short: "Have scopes given up by their leaders and forgotten",
		Long: "Asks the leaders of scopes to finish, stop, and give them up, and waits until the scopes are gone. That cannot\n" +
			"be withdrawn. A scope that the settings of nodes declare comes back when one of them starts.",
		Example: "  omnirelay mesh scopes retire billing/nightly",
	}, "the scopes are gone", c.retire)
	cmd.ValidArgsFunction = c.offer(c.scopes, core.MaxScopesPerCmd)
	return c.bounded(cmd)
}

func (c *scopesCommand) command(cmd *cobra.Command, until string, run func(ctx context.Context) error) *cobra.Command {
	cmd.Args = cobra.MinimumNArgs(1)
	return c.changes(cmd, adminRoles, handOverTimeout, until, func(ctx context.Context, args []string) error {
		c.ids = args
		return run(ctx)
	})
}

func (c *scopesCommand) declare(ctx context.Context) error {
	request := &controlpb.DeclareScopesRequest{RequestId: c.requestID, Why: c.why, OnlyNew: true}
	for _, id := range c.ids {
		request.Scopes = append(request.Scopes, &controlpb.ScopeSpec{Id: id})
	}
	answer, err := c.DeclareScopes(ctx, request)
	if err != nil || c.forPrograms() {
		return c.resultOr(err, answer, "")
	}
	there, err := c.look(ctx)
	if err != nil {
		return fmt.Errorf("declared; who leads cannot be told: %w", err)
	}
	for _, s := range there {
		said := fmt.Sprintf("%s is declared; nobody leads it: %s", s.GetId(), whyVacant(s))
		if s.GetLeader() != nil {
			said = fmt.Sprintf("%s is declared, and %s leads it", s.GetId(), s.GetLeader().GetLeaderId())
		} else if s.GetVacancy().GetReason() == registry.VacantNobodyStands {
			said = fmt.Sprintf("%s is declared; whoever stands for it first leads it, as %s does", s.GetId(), c.hint("mesh", "run", "--scope", s.GetId(), "--", "COMMAND"))
		}
		if err := c.result(answer, "%s", said); err != nil {
			return err
		}
	}
	return nil
}

// look reads which of the scopes there are.
func (c *scopesCommand) look(ctx context.Context) ([]*controlpb.Scope, error) {
	answer, err := c.ListScopes(ctx, &controlpb.ListScopesRequest{Linearizable: true})
	return slices.DeleteFunc(answer.GetScopes(), func(s *controlpb.Scope) bool { return !slices.Contains(c.ids, s.GetId()) }), err
}

func (c *scopesCommand) retire(ctx context.Context) error {
	there, err := c.look(ctx)
	if err != nil {
		return err
	}
	for _, id := range c.ids {
		if !slices.ContainsFunc(there, func(s *controlpb.Scope) bool { return s.GetId() == id }) {
			_, err := c.ListScopes(ctx, &controlpb.ListScopesRequest{Scope: id}) // refuses it
			return c.meant(ctx, err, id, c.scopes, "mesh", "scopes", "list")
		}
	}
	asked, err := c.RetireScopes(ctx, &controlpb.RetireScopesRequest{RequestId: c.requestID, Scopes: c.ids, Why: c.why, Within: c.within()})
	if err != nil {
		return err
	}
	if !c.waits() {
		return c.result(asked, "the leaders of %s are asked to give up; %s shows what is left", some(c.ids), c.hint("mesh", "scopes", "list"))
	}
	return c.await(ctx, func(ctx context.Context) (bool, error) {
		left, err := c.look(ctx)
		switch {
		case err != nil:
			return false, err
		case len(left) == 0:
			return true, c.result(asked, "%s: retired", some(c.ids))
		case !left[0].GetRetiring():
			return true, fmt.Errorf("%s was retired and is declared again: the settings of a node declare it, or somebody did", left[0].GetId())
		}
		c.progress.Tell("%s is finishing what it does for %s", left[0].GetLeader().GetLeaderId(), left[0].GetId())
		return false, nil
	})
}
