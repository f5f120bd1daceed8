package transition

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

// queries compares the answers of a registry, which come from its indexes, with its state.
type queries struct {
	*Step
	g *registry.Registry
}

// CheckQueries checks what g, the registry after the step, tells its readers.
func (s *Step) CheckQueries(g *registry.Registry) {
	q := queries{s, g}
	q.scopes()
	q.vacancies()
	q.handovers()
	q.sessions()
	q.members()
	q.plans()
	q.fastMembers()
	q.jobs()
	q.retirements()
	q.assignments()
	q.explanation()
	q.shards()
	q.workers()
	q.failing()
	q.copies()
}

// failing compares what status and explain say about leaders that keep failing.
func (q queries) failing() {
	if !slices.ContainsFunc(q.After.Scopes, func(sc *logpb.Scope) bool { return sc.FailedAttempts > 1 }) {
		return
	}
	disagree := 0
	q.g.Census(q.WallNs).Each(func(e *registry.CensusEntry) {
		if o, _ := q.g.Failing(e.Scope.Spec.Id, q.WallNs); o != e.Outage {
			disagree++
		}
	})
	q.answer("the number of scopes for which Failing contradicts the census", disagree, 0)
}

// answer compares one answer with the truth.
func (q queries) answer(query string, got, want any) {
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		q.Fail(check.FaithfulQueryProperty, "", "at revision %d, %s returns %s, but the state says %s", q.After.Revision, query, g, w)
	}
}

func idsOf(scopes []registry.ScopeStatus) (ids []string) {
	for i := range scopes {
		ids = append(ids, scopes[i].Spec.Id)
	}
	return ids
}

func first(n int, ids []string) []string { return ids[:min(n, len(ids))] }

func (q queries) scopes() {
	a := q.After
	all, led := a.scopesWhere(nil), a.scopesWhere(func(sc *logpb.Scope) bool { return sc.Leader != 0 })
	sessions, scopes, vacant := q.g.Count()
	q.answer("Count", []int{sessions, scopes, vacant}, []int{len(a.Sessions), len(all), len(all) - len(led)})
	q.answer("Scopes", idsOf(q.g.Scopes()), all)
	q.answer("IDs", q.g.List().IDs("", 3, false), first(3, all))
	if len(led) > 0 {
		q.answer("IDs", q.g.List().IDs(led[0], 2, true), first(2, led[1:]))
	}
	leases := a.scopesWhere(func(sc *logpb.Scope) bool { return sc.Lease != nil })
	q.answer("Leases", slices.Sorted(maps.Keys(q.g.Leases("lease/"))), leases)
	q.answer("LastFence", q.g.LastFence()+1, a.NextFence)
}

// idle reports whether a scope has no leader and needs none.
func (s *State) idle(sc *logpb.Scope) bool {
	l := sc.Lease
	free := l != nil && !sc.OnDemand && !l.Expired && (sc.Spec.Kind == "lease" || len(l.Object) > 0)
	return sc.Leader == 0 && (s.parked(sc) || !s.named(sc.Spec.Id) && (free || sc.OnDemand && !sc.Abandoned))
}

func (q queries) vacancies() {
	a := q.After
	q.answer("Unled", slices.Sorted(slices.Values(q.g.Unled())), a.scopesWhere(func(sc *logpb.Scope) bool { return sc.Leader == 0 }))
	q.answer("IdleScopes", q.g.IdleScopes(), len(a.scopesWhere(a.idle)))
	q.answer("Vacancies", idsOf(q.g.Vacancies(3)), first(3, a.scopesWhere(func(sc *logpb.Scope) bool { return sc.Leader == 0 && !a.idle(sc) })))
	scopes := q.g.Scopes()
	q.g.ExplainVacancies(scopes)
	for i := range scopes {
		if st := &scopes[i]; !st.Led {
			sc := a.scope(st.Spec.Id)
			wanted := slices.ContainsFunc(a.Sessions, func(x *logpb.Session) bool { _, stands := priority(x, sc); return stands })
			q.answer("ExplainVacancies for "+st.Spec.Id, []bool{st.Idle, st.Vacancy.Reason != registry.VacantNobodyStands}, []bool{a.idle(sc), wanted || a.parked(sc)})
		}
	}
}

func (q queries) handovers() {
	a := q.After
	asked := a.scopesWhere(func(sc *logpb.Scope) bool { return sc.Ask != nil })
	timed := func(sc *logpb.Scope) bool { return sc.Ask.GetUntilNs() != 0 && !sc.Ask.Final }
	q.answer("Asked", q.g.Asked(), len(asked))
	q.answer("HandOvers", slices.Sorted(slices.Values(idsOf(q.g.HandOvers(len(asked)+1)))), asked)
	q.answer("AnyTimed", q.g.AnyTimed(), len(a.scopesWhere(timed)) > 0)
	q.answer("Draining", q.g.Draining(), slices.Sorted(maps.Keys(a.Draining)))
}

func (q queries) sessions() {
	a, shortest, longest := q.After, core.MaxTTL, time.Duration(q.After.WaitNs)
	for _, x := range a.Sessions {
		id := core.SessionID(x.Id)
		shortest, longest = min(shortest, time.Duration(x.TtlNs)), max(longest, time.Duration(x.TtlNs))
		q.answer("LedBy", q.g.LedBy(id, 2), first(2, a.scopesWhere(func(sc *logpb.Scope) bool { return sc.Leader == x.Id })))
		final := a.scopesWhere(func(sc *logpb.Scope) bool { return sc.Leader == x.Id && sc.Ask.GetFinal() })
		status, _ := q.g.Session(id)
		q.answer("Insisted", []any{len(q.g.Insisted(id)), status.Insisted}, []any{len(final), len(final) > 0})
	}
	q.answer("ShortestTTL", q.g.ShortestTTL(), shortest)
	q.answer("LongestLease", q.g.LongestLease(), longest)
}

func (q queries) members() {
	a := q.After
	for _, member := range q.g.KnownMembers() {
		led := a.scopesWhere(func(sc *logpb.Scope) bool { return a.session(sc.Leader).GetMemberId() == member })
		m := q.g.Member(member)
		q.answer("SessionsOf", q.g.SessionsOf(member), a.sessionsOf(member))
		q.answer("Member "+member, []any{m.Sessions, m.Leads, m.Cordoned || m.Ineligible != ""}, []any{len(a.sessionsOf(member)), len(led), a.barred(member)})
		if r := q.g.DrainRecord(member); r != nil {
			q.answer("DrainRecord", []string{r.MemberId, r.Reason}, []string{member, core.AskDrain})
		}
	}
}

func (q queries) fastMembers() {
	found := map[string]bool{}
	for _, sc := range q.After.Scopes {
		for _, x := range slices.Concat(q.After.Sessions, q.After.EndedSessions) {
			_, stands := priority(x, sc)
			if sc.Spec.Failover == logpb.ScopeSpec_FAILOVER_FAST && (stands && !q.After.excluded(x) || sc.Leader == x.Id) {
				found[x.MemberId] = true
			}
		}
	}
	q.answer("FastMembers", q.g.FastMembers(), core.SortedKeys(found))
}

// plans checks that rebalancing proposes only moves that are allowed and that improve something.
func (q queries) plans() {
	a := q.After
	drains, _ := q.g.PlanDrainsAt(0, q.WallNs)
	for _, m := range drains {
		q.answer("whether the leader is live that a drain asks for "+m.Scope, !a.orphaned(a.scope(m.Scope)), true)
	}
	moves, _ := q.g.PlanMovesAt(0, q.WallNs)
	for i, m := range slices.Concat(moves, q.g.PlanRebalance()) {
		sc, to := a.scope(m.Scope), a.session(m.ToSession)
		from := a.session(sc.Leader)
		if from == nil || to == nil {
			q.answer("a plan", m, "that the scope has no leader, or the successor no session")
			continue
		}
		allowed := sc.Ask == nil && a.eligible(to, sc) && !to.Noted && to != from && to.Id != sc.ResignedBy &&
			!a.reserved(sc) && (noWorse(to, from, sc) || longUnopened(sc, q.WallNs) || i >= len(moves) && sc.Opening)
		if i < len(moves) {
			q.checkStable(sc, from, to, "plans to move")
		}
		onHold := i < len(moves) && (held(sc.Hold.GetRebalanceAfter(), q.WallNs) || held(sc.Hold.GetRetryAfter(), q.WallNs))
		if !allowed || onHold {
			q.answer("a plan", m, "that this move is not allowed")
		}
	}
}

// CheckLeaseWatch checks that a watch of g, the registry after the step, sees the step's changes of Kubernetes Leases.
func (s *Step) CheckLeaseWatch(g *registry.Registry) {
	b, a := s.Before, s.After
	if a.LeaseVersion == b.LeaseVersion || a.JumpedTo != b.JumpedTo {
		return
	}
	q, version := queries{s, g}, max(b.LeaseVersion, b.JumpedTo, 1)
	changes, kept := g.LeaseChanges(version, core.MaxScopes)
	q.answer("LeaseChanges", []any{uint64(len(changes)), kept}, []any{a.LeaseVersion - version, true})
	seen := map[string]uint64{}
	for _, c := range changes {
		seen[c.Scope] = c.After.GetVersion()
		if l := c.After; l.GetElector() && l.GetHolder() != nil && l.Fence != c.Before.GetFence() {
			q.answer("LeaseTaker", g.LeaseTaker(l.Fence), l.Holder.Identity)
		}
	}
	for _, sc := range slices.Concat(b.Scopes, a.Scopes) {
		id := sc.Spec.Id
		version, changed := seen[id]
		if !changed {
			version = b.scope(id).GetLease().GetVersion()
		}
		q.answer("a watch of "+id, version, a.scope(id).GetLease().GetVersion())
	}
}
