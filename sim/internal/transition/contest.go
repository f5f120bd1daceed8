package transition

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// contest is one election, with the registry as it was at that point of the entry.
type contest struct {
	*Step
	scope   *logpb.Scope
	last    uint64            // the session that resigned the scope
	led     map[uint64]int    // by session
	leaders map[string]uint64 // by scope, where the entry has changed the leader so far
	// incumbent is the leader if the scope still has one, as in a fast failover.
	incumbent *logpb.Session
	skipped   map[uint64]bool // by session; see mayBeSkipped
}

// stable reports whether a session is stable. All are in the zone that a scope has not left yet.
func (c *contest) stable(x *logpb.Session) bool {
	p := c.scope.Spec.Placement
	return stable(x, p, c.WallNs) || c.incumbent != nil && zoneName(x, p) == zoneName(c.incumbent, p)
}

// criterion is the result of comparing two candidates in one respect. The order is negative if the first one wins.
type criterion struct {
	basis core.Basis
	order int
}

// compare returns the first criterion of the election rule that separates two candidates.
func (c *contest) compare(x, y *logpb.Session) criterion {
	sc, p := c.scope, c.scope.Spec.Placement
	px, _ := priority(x, sc)
	py, _ := priority(y, sc)
	preferred := sc.Spec.PreferredMember
	all := []criterion{
		{core.BasisNotResigned, falseFirst(x.Id == c.last, y.Id == c.last)},
		{core.BasisResponsive, falseFirst(x.Noted, y.Noted)},
		{core.BasisAssigned, falseFirst(!isAssignee(x, sc.Assigned), !isAssignee(y, sc.Assigned))},
		{core.BasisPreferred, falseFirst(x.MemberId != preferred, y.MemberId != preferred)},
		{core.BasisStable, falseFirst(!c.stable(x), !c.stable(y))},
		{core.BasisZone, cmp.Compare(zoneRank(x, p), zoneRank(y, p))},
		{core.BasisPriority, cmp.Compare(py, px)},
		{core.BasisSpread, cmp.Compare(c.familyIn(zoneName(x, p)), c.familyIn(zoneName(y, p)))},
		{core.BasisWaited, cmp.Compare(waitingSince(x, px, sc), waitingSince(y, py, sc))},
		{core.BasisLoad, cmp.Compare(c.share(x)*int(y.Weight), c.share(y)*int(x.Weight))},
		{core.BasisLoad, cmp.Compare((c.led[x.Id]+1)*int(y.Weight), (c.led[y.Id]+1)*int(x.Weight))},
		{core.BasisMemberID, cmp.Compare(x.MemberId, y.MemberId)},
		{core.BasisNewerSession, cmp.Compare(y.Id, x.Id)},
	}
	return all[max(slices.IndexFunc(all, func(c criterion) bool { return c.order != 0 }), 0)]
}

// waitingSince returns since when a session has waited for a job with its highest priority.
func waitingSince(x *logpb.Session, priority int32, sc *logpb.Scope) uint64 {
	since := uint64(math.MaxUint64)
	for _, st := range x.Stands {
		if st.Priority == priority && Selects(st.Selector, sc.Spec) {
			since = min(since, st.Since)
		}
	}
	return since
}

// familyIn counts the scopes that are spread together with this one and are led in a zone.
func (c *contest) familyIn(zone string) (n int) {
	p := c.scope.Spec.Placement
	if !p.GetSpread() {
		return 0
	}
	for _, sc := range c.After.Scopes {
		id, changed := c.leaders[sc.Spec.Id]
		if !changed {
			id = c.Before.scope(sc.Spec.Id).GetLeader()
		}
		if id != 0 && c.Before.sameFamily(sc.Spec, c.scope.Spec) && zoneName(cmp.Or(c.After.session(id), c.Before.known(id)), p) == zone {
			n++
		}
	}
	return n
}

// runnerUp returns the best candidate other than the winner, or nil. recorded is what the record says about it.
func (c *contest) runnerUp(winner *logpb.Session, recorded core.Details) (best *logpb.Session) {
	for _, x := range c.After.Sessions {
		led := c.led[x.Id]
		// The scope may count against the incumbent's limit, unless the record names it. Sessions can share a name.
		if x.Id == c.incumbent.GetId() && (recorded.RunnerUp != core.ProcessID(x.MemberId, x.Process) || recorded.Basis != c.compare(winner, x).basis) {
			led++
			if most := c.After.capacity(x, c.scope); most > 0 && c.shardsOf(x, occupies)+1 >= most {
				continue
			}
		}
		if x != winner && c.After.eligible(x, c.scope) && !c.full(led) && !c.atCapacity(x) && !c.skipped[x.Id] && (best == nil || c.compare(x, best).order < 0) {
			best = x
		}
	}
	return best
}

// check checks the election that a record describes.
func (c *contest) check(r *core.Record, winner *logpb.Session) {
	if c.roomIsUnclear() || c.checkReturn(winner) {
		return
	}
	if c.After.awaitsResponse(winner, c.scope) && !c.anyAble(func(*logpb.Session) bool { return true }) {
		c.Fail(check.EligibleOnlyProperty, r.Scope, "revision %d passes %s on among unresponsive sessions", r.Revision, r.Scope)
	}
	c.checkColdStart(winner)
	c.checkContained(winner)
	c.checkShare(winner, c.holding(winner).all(), func(x *logpb.Session) bool { return c.able(x) && (c.incumbent == nil || c.entitled(x)) })
	c.skipped = c.mayBeSkipped(winner)
	if !slices.ContainsFunc(c.After.Sessions, func(x *logpb.Session) bool { return c.explainedBy(x, r, winner) }) {
		c.checkRanking(r, winner)
	}
}

// explainedBy reports whether the record names a runner-up that the policy could have skipped, and is right if it has not.
func (c *contest) explainedBy(x *logpb.Session, r *core.Record, winner *logpb.Session) bool {
	if !c.skipped[x.Id] || core.DetailsOf(r).RunnerUp != core.ProcessID(x.MemberId, x.Process) {
		return false
	}
	right, step, with := true, *c.Step, *c
	step.Fail = func(check.Property, string, string, ...any) { right = false }
	with.Step, with.skipped = &step, maps.Clone(c.skipped)
	delete(with.skipped, x.Id)
	with.checkRanking(r, winner)
	return right
}

// checkRanking checks that the winner ranks first, and that the record names the runner-up and what separates the two.
func (c *contest) checkRanking(r *core.Record, winner *logpb.Session) {
	d, want, over := core.DetailsOf(r), core.BasisOnlyCandidate, ""
	if c.checkFormerOwner(d, winner) {
		return
	}
	if x := c.runnerUp(winner, d); x != nil {
		decisive := c.compare(winner, x)
		if decisive.order > 0 {
			c.Fail(check.ElectionRuleProperty, r.Scope, "revision %d elects session %d for %s, although session %d ranks higher (%s); it holds {%v}",
				r.Revision, winner.Id, r.Scope, x.Id, decisive.basis, c.command)
			return
		}
		want, over = decisive.basis, core.ProcessID(x.MemberId, x.Process)
	}
	if c.incumbent != nil && want == core.BasisResponsive && c.unresponsive(d.RunnerUp) {
		over = d.RunnerUp // the load of the incumbent, by which it ranks among these, changes during the entry
	}
	if d.Basis != want || d.RunnerUp != over {
		c.Fail(check.TrueBasisProperty, r.Scope, "revision %d elects session %d for %s with %q, but the basis is %s over %q; it holds {%v}",
			r.Revision, winner.Id, r.Scope, r.Subject, want, over, c.command)
	}
}

// unresponsive reports whether a process is a candidate that is marked unresponsive.
func (c *contest) unresponsive(process string) bool {
	return slices.ContainsFunc(c.After.Sessions, func(x *logpb.Session) bool {
		return x.Noted && core.ProcessID(x.MemberId, x.Process) == process && c.After.eligible(x, c.scope)
	})
}

// canTake reports whether a session could be elected for a scope after the entry.
func (s *Step) canTake(x *logpb.Session, sc *logpb.Scope) bool {
	return s.After.eligible(x, sc) && s.hasRoom(s.After, x, sc)
}

// checkBasis checks what can be said about the recorded basis of any election, also of one that the rule did not decide.
func (s *Step) checkBasis(r *core.Record) {
	had, sc, winner := s.Before.scope(r.Scope), s.After.scope(r.Scope), s.After.session(r.Session)
	if sc == nil || winner == nil {
		return
	}
	d, p, holds := core.DetailsOf(r), sc.Spec.Placement, true
	switch d.Basis {
	case "":
		holds = false
	case core.BasisAssigned:
		holds = isAssignee(winner, sc.Assigned)
	case core.BasisPreferred:
		holds = winner.MemberId == sc.Spec.PreferredMember
	case core.BasisResponsive:
		holds = !winner.Noted
	case core.BasisStable:
		to := s.After.session(had.GetAsk().GetToSession())
		holds = p != nil && (d.RunnerUp != "" || had.GetLeader() == winner.Id && (s.calledOff(had, to) || to != nil && !s.canTake(to, sc)))
	case core.BasisZone, core.BasisSpread:
		holds = p != nil
	case core.BasisSuccessor:
		holds = had.GetAsk().GetToMember() == winner.MemberId
	case core.BasisCancelled:
		holds = had.GetLeader() == winner.Id && had.Ask == nil && had.Hold.GetReelectBefore() != 0
	case core.BasisLeaseTaken:
		holds = s.command.GetWriteLease() != nil
	}
	var by *logpb.Coordinator
	if isAssignee(winner, sc.Assigned) {
		by = sc.Assigned.Coordinator
	}
	if !holds || d.Process != winner.Process || d.Coordinator != by.GetMemberId() || d.CoordinatorFence != by.GetFence() {
		s.Fail(check.TrueBasisProperty, r.Scope, "revision %d elects session %d for {%v} with %q; it holds {%v}",
			r.Revision, winner.Id, sc, r.Subject, s.command)
	}
	if had.GetAsk().GetReason() == core.AskRebalance && d.Basis == core.BasisSuccessor {
		s.checkStable(sc, s.Before.leader(had), winner, "moves")
	}
}
