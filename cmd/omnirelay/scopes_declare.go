package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// mostDeclaredLines is how many scopes declare reports one by one.
const mostDeclaredLines = 5

// readDeclared replaces the arguments by the checked list of all given scopes, in which each appears once.
func (a *asker) readDeclared() error {
	zones, err := a.zones.preference()
	if err != nil {
		return err
	}
	args, seen := a.args, map[string]bool{}
	a.args = nil
	return a.declaring.each(args, func(id string) error {
		if !seen[id] {
			seen[id], a.args = true, append(a.args, id)
		}
		check := core.ParseScopeID
		if zones != nil {
			check = core.CheckScopePattern
		}
		if err := check(id); err != nil {
			return fmt.Errorf("cannot declare %.80q, so nothing was declared: %s", id, core.AsRefusal(err).Message)
		}
		return nil
	})
}

func (a *asker) declare(ctx context.Context) error {
	zones, err := a.zones.preference()
	switch {
	case err != nil:
		return err
	case len(a.args) == 0:
		return a.result(&controlpb.DeclareScopesResponse{}, "%s names no scope; nothing was changed", a.declaring.file)
	case zones != nil:
		return declareWithZones(ctx, a, zones)
	}
	var specs []*controlpb.ScopeSpec
	for _, id := range a.args {
		specs = append(specs, &controlpb.ScopeSpec{Id: id})
	}
	answer, err := a.sendDeclarations(ctx, specs, true)
	if err != nil || a.forPrograms() {
		return a.resultOr(err, answer, "")
	}
	return a.showDeclared(ctx, answer)
}

// sendDeclarations returns the answer to the last request. A node refuses a request as a whole. A list that needs several
// is therefore checked against the registry first.
func (a *asker) sendDeclarations(ctx context.Context, specs []*controlpb.ScopeSpec, onlyNew bool) (answer *controlpb.DeclareScopesResponse, err error) {
	b := batches[*controlpb.ScopeSpec, *controlpb.DeclareScopesRequest]{
		items: specs, most: core.MaxScopesPerCmd, done: "were declared",
		request: func(id string, batch []*controlpb.ScopeSpec) *controlpb.DeclareScopesRequest {
			return &controlpb.DeclareScopesRequest{RequestId: id, Why: a.why, OnlyNew: onlyNew, Scopes: batch}
		},
		send: func(r *controlpb.DeclareScopesRequest) (err error) {
			answer, err = a.DeclareScopes(ctx, r)
			return err
		},
	}
	if _, n := b.next(a, specs); n < len(specs) {
		there, err := a.current(ctx, "")
		if err := cmp.Or(err, checkDeclarable(specs, there.GetScopes())); err != nil {
			return nil, err
		}
	}
	err = b.run(a)
	return answer, err
}

// checkDeclarable refuses a list that contains a retiring scope, or that the registry has no room for.
func checkDeclarable(specs []*controlpb.ScopeSpec, there []*controlpb.Scope) error {
	named, total := map[string]bool{}, len(specs)
	for _, spec := range specs {
		named[spec.GetId()] = true
	}
	for _, s := range there {
		if named[s.GetId()] && s.GetRetiring() {
			return fmt.Errorf("%s is being retired, so nothing was declared; repeat the command after its leader has released it", s.GetId())
		}
		if !named[s.GetId()] && !s.GetIdle() { // idle scopes make room
			total++
		}
	}
	if total > core.MaxScopes {
		return fmt.Errorf("there would be %d scopes and the limit is %d, so nothing was declared; declare fewer, or retire some", total, core.MaxScopes)
	}
	return nil
}

func (a *asker) showDeclared(ctx context.Context, answer *controlpb.DeclareScopesResponse) error {
	there, err := a.declared(ctx)
	if err != nil {
		return fmt.Errorf("the scopes were declared, but reading their leaders failed: %w", err)
	}
	if len(there) > mostDeclaredLines {
		vacant := slices.DeleteFunc(slices.Clone(there), func(s *controlpb.Scope) bool { return s.GetLeader() != nil })
		return a.result(answer, "%s are declared, %d with a leader; %s shows them",
			plural(len(there), "scope"), len(there)-len(vacant), a.hint("mesh", "scopes", "list"))
	}
	for _, s := range there {
		said := fmt.Sprintf("%s is declared, but has no leader: %s", s.GetId(), health.WhyVacant(s))
		if s.GetLeader() != nil {
			said = fmt.Sprintf("%s is declared, and %s leads it", s.GetId(), health.Leader(s.GetLeader()))
		} else if s.GetVacancy().GetReason() == registry.VacantNobodyStands {
			said = fmt.Sprintf("%s is declared; its first candidate will lead it, for example %s", s.GetId(), a.hint("run", "--scope", s.GetId(), shellword.Last("COMMAND")))
		}
		if err := a.result(answer, "%s", said); err != nil {
			return err
		}
	}
	return nil
}

// declareWithZones declares the scopes on the command line, and sets the zone preference of those that exist.
func declareWithZones(ctx context.Context, a *asker, zones *controlpb.ZonePreference) error {
	there, err := a.selected(ctx, a.args...)
	if err != nil {
		return err
	}
	specs, err := zoneSpecs(a.args, there.GetScopes(), zones)
	if err != nil {
		return err
	}
	answer, err := a.sendDeclarations(ctx, specs, false)
	return a.resultOr(err, answer, "%s declared with the zone preference %s", plural(len(specs), "scope"), cmp.Or(zonesText(zones), "none"))
}

// zoneSpecs describes the scopes that ids and patterns select, sorted. Those that exist keep their other settings.
func zoneSpecs(args []string, there []*controlpb.Scope, zones *controlpb.ZonePreference) (all []*controlpb.ScopeSpec, _ error) {
	existing := map[string]*controlpb.Scope{}
	for _, s := range there {
		existing[s.GetId()] = s
	}
	ids, err := expandPatterns(args, "declared", func() ([]*controlpb.Scope, error) { return there, nil }, (*controlpb.Scope).GetId)
	for _, id := range ids {
		s := existing[id]
		all = append(all, &controlpb.ScopeSpec{
			Id: id, Kind: s.GetKind(), Labels: s.GetLabels(), PreferredMember: s.GetPreferredMember(), Failover: s.GetFailover(), Zones: zones,
		})
	}
	return all, err
}
