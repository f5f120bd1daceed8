package transition

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

// These checks do not repeat the placement policy. They require that healthy workers take part in every election, and that the
// winner breaks no promise of docs/build/placement.md. The policy may admit or skip any other worker.

// mayBeRestart reports whether a session joined while the lease ran out of a young process that the entry expires, or whose
// orphan it elects.
func (c *contest) mayBeRestart(x *logpb.Session) bool {
	dead, then := c.Before.session(c.command.GetKeeper().GetSession()), c.Step
	expired := c.command.GetKeeper().GetKind() == logpb.KeeperDecision_KIND_EXPIRE && dead != nil
	if gone := c.Before.ended(c.Before.scope(c.scope.Spec.Id).GetLeader()); gone != nil {
		dead, then, expired = gone, &Step{WallNs: gone.Ended.WallNs}, gone.Ended.Reason == core.ReasonExpired
	}
	return expired && !x.Resumed && x.Id > dead.Id && then.age(dead)-ttl(dead) < core.Probation && then.age(x) < ttl(dead)
}

// entitled reports whether nothing but its share could keep a session out of the election.
func (c *contest) entitled(x *logpb.Session) bool {
	had := c.Before.scope(c.scope.Spec.Id)
	displaced := x.Id == had.GetLeader() && had.Ask.GetReason() == core.AskTransfer || c.incumbent != nil && x.Id == c.last
	comesBack := x.Resumed && c.age(x) < core.ColdStart || c.After.hasPredecessor(x)
	return c.healthy(x, c.scope, c.holding(x)) && !displaced && !c.mayBeRestart(x) && (!comesBack || c.incumbent == nil && owns(x, c.scope)) &&
		(c.incumbent == nil || !slices.Contains(had.Ask.GetLate(), x.Id))
}

// mayBeSkipped returns the sessions that the policy may have kept out of the election.
func (c *contest) mayBeSkipped(winner *logpb.Session) map[uint64]bool {
	if !c.After.pooled(c.scope) {
		return nil
	}
	skipped := map[uint64]bool{}
	for _, x := range c.After.Sessions {
		skipped[x.Id] = x != winner && (!c.entitled(x) || c.After.atLimit(x, c.scope, c.holding(x).all()) && !c.wantedMore(x, winner))
	}
	return skipped
}

// wantedMore reports whether x ranks before y for a reason that comes before load.
func (c *contest) wantedMore(x, y *logpb.Session) bool {
	by := c.compare(x, y)
	return by.order < 0 && !slices.Contains([]core.Basis{core.BasisLoad, core.BasisMemberID, core.BasisNewerSession}, by.basis)
}

// checkContained checks that a shard does not go to a worker that is paused, may hang or has just died, while a healthy one has room.
func (c *contest) checkContained(x *logpb.Session) {
	sc := c.scope
	if !c.After.pooled(sc) || c.mayWait() || c.Before.scope(sc.Spec.Id).GetAwaitsRetry() || !c.anyAble(c.entitled) {
		return
	}
	few := !c.After.overAThird(sc, func(o *logpb.Session) bool { return !c.healthy(o, sc, c.holding(o)) })
	paused := reports(x, sc) && c.paused(x) && x.Id != c.command.GetResign().GetSession() // which may fail later in the command
	if paused || few && c.incumbent == nil && hadFirstStep(x, sc, c.holding(x)) || !reports(x, sc) && c.mayBeRestart(x) {
		c.Fail(check.AdmissionProperty, sc.Spec.Id, "revision %d gives %s to {%v}, which has %+v, although a healthy worker has room",
			c.After.Revision, sc.Spec.Id, x, c.holding(x))
	}
}

// checkShare checks that a worker which has some other shards is not given this one beyond twice its fair share, while no worker
// fails and another is as good. New workers that may hang count only if they are over a third.
func (c *contest) checkShare(x *logpb.Session, has int, can func(*logpb.Session) bool) {
	a, sc := c.After, c.scope
	regains := c.regains(x) && (owns(x, sc) || c.incumbent != nil)
	if !a.atLimit(x, sc, has) || regains || len(a.Scopes) < len(c.Before.Scopes) ||
		slices.ContainsFunc(a.workers(sc), func(o *logpb.Session) bool { return c.troubled(o) || c.mayBeRestart(o) }) {
		return
	}
	many := a.overAThird(sc, func(o *logpb.Session) bool { return hadFirstStep(o, sc, c.holding(o)) })
	for _, o := range a.workers(sc) {
		if h := c.holding(o); o != x && can(o) && !c.wantedMore(x, o) && !a.atLimit(o, sc, h.all()) && (many || c.healthy(o, sc, h)) {
			c.Fail(check.FairShareProperty, sc.Spec.Id, "revision %d gives %s to session %d, which has %d shards of the set, and not to %d, which has %+v",
				a.Revision, sc.Spec.Id, x.Id, has, o.Id, h)
		}
	}
}

// checkHeirsShare is like [contest.checkShare] for the successor that a drain or a shutdown has just chosen.
func (s *Step) checkHeirsShare(had, sc *logpb.Scope) {
	a, reason := s.After, sc.Ask.GetReason()
	x := a.session(receiver(sc))
	if x == nil || had.Ask != nil || reason != core.AskDrain && reason != core.AskShutdown || sc.Spec.Placement != nil {
		return
	}
	// The entry's other handovers count only if they are alike, because a later shard may have had to go there.
	has := lists.Count(a.Scopes, func(o *logpb.Scope) bool {
		earlier := o.Leader == sc.Leader && o.Spec.Id < sc.Spec.Id
		return sameSet(o, sc) && occupies(o, x) && (earlier || occupies(s.Before.scope(o.Spec.Id), x))
	})
	heirs := s.heirs(a, sc)
	s.contestAgainst(a.leader(sc), sc).checkShare(x, has, func(o *logpb.Session) bool {
		return slices.Contains(heirs, o) && s.healthy(o, sc, s.holdingAt(a, o, sc))
	})
}

// keepsLoading reports whether a shard is being opened by a worker that has opened another.
func (s *State) keepsLoading(sc *logpb.Scope) bool {
	x := s.leader(sc)
	return sc.Opening && s.pooled(sc) && (x.HasOpened || x.SlowestOpenNs != 0 ||
		slices.ContainsFunc(s.Scopes, func(o *logpb.Scope) bool { return o.Leader == x.Id && sameSet(o, sc) && !o.Opening }))
}

// fillShare reports whether such other unopened shards of the same leader and set amount to that leader's fair share.
func (s *State) fillShare(sc *logpb.Scope, such func(*logpb.Scope) bool) bool {
	weights := 0
	for _, x := range s.workers(sc) {
		weights += int(x.Weight)
	}
	others := s.countShards(func(o *logpb.Scope) bool {
		return o.Fence != sc.Fence && o.Leader == sc.Leader && o.Opening && sameSet(o, sc) && such(o)
	})
	return others*weights >= int(s.leader(sc).Weight)*s.countShards(func(o *logpb.Scope) bool { return sameSet(o, sc) })
}

// refusesToMoveLoad reports whether rebalancing must not begin to move a shard, because it is being opened.
func (s *State) refusesToMoveLoad(sc *logpb.Scope) bool {
	return s.keepsLoading(sc) && !s.fillShare(sc, func(*logpb.Scope) bool { return true })
}

// protectsLoad is like refusesToMoveLoad, but lets a move go on that has begun.
func (s *State) protectsLoad(sc *logpb.Scope) bool {
	return s.refusesToMoveLoad(sc) && sc.Ask == nil
}

// timeToPrepare returns how long a session may prepare for a led scope.
func (s *State) timeToPrepare(x *logpb.Session, sc *logpb.Scope) int64 {
	stated := int64(core.PrepareTimeoutOf(x.GetLabels()))
	if within := s.drainWithin(s.leader(sc)); within != nil {
		return min(stated, max(*within, int64(core.MaxPrepare)))
	}
	return stated
}

// checkLoadKept checks that rebalancing does not ask such a worker for that shard. Only an operator makes a request final.
func (s *Step) checkLoadKept(had, sc *logpb.Scope) {
	asks := func(a *logpb.Ask) bool { return a.GetReason() == core.AskRebalance && a.Preparing == 0 }
	if asks(sc.Ask) && !asks(had.Ask) && !sc.Ask.Final && sc.Opening && s.Before.protectsLoad(had) {
		s.Fail(check.KeptLoadProperty, sc.Spec.Id, "revision %d interrupts the load of {%v}", s.After.Revision, sc)
	}
}
