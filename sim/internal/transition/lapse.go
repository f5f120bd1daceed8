package transition

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// checkLapseRecord checks that the end of a leadership is recorded as a lapse if and only if the entry's only command reports one.
func (s *Step) checkLapseRecord(r *core.Record) {
	c, kind := s.Outcome.Commands[0], core.EventKind(r.Kind)
	lapsed := kind.EndsLeadership() && (c.GetResign().GetLapsed() || c.GetCloseSession().GetLapsed())
	s.sound(lapsed == (r.Reason == core.ReasonLapsed) && (!lapsed || kind != core.EventSteppedDown), r.Scope, "{%v} is wrong about a lapse", r)
}

// cutsNoWork reports whether the entry releases a scope with a run that has succeeded, or has not started.
func (s *Step) cutsNoWork(had *logpb.Scope) bool {
	run := s.After.job(had.Spec.Id).GetLastRun()
	return s.Outcome.Commands[0].GetResign() != nil && run.GetFence() == had.Fence && (run.Unstarted || run.Result == logpb.Run_RESULT_SUCCEEDED)
}

// lapsesAgain reports whether a shard has returned after a late renewal less than a minute ago, or has not been open since, and
// most workers have kept their leases.
func (s *Step) lapsesAgain(had *logpb.Scope) bool {
	within := time.Duration(s.WallNs-had.VacantSinceNs).Abs() + time.Minute
	all, late := 0, 0
	for _, x := range s.Before.Sessions {
		if _, stands := priority(x, had); !stands || s.Before.excluded(x) {
			continue
		}
		lapsed := x.LapsedNs != 0 && time.Duration(s.WallNs-x.LapsedNs).Abs() < within || x.Resumed && s.age(x) < within
		if all++; lapsed || x.Noted || x.Id == had.Leader {
			late++
		}
	}
	return had.Returned && s.Before.pooled(had) && (had.Opening || within < 2*time.Minute) && late <= Third(all)
}

// returnsTo returns the session that has released a pooled shard only for a late renewal, in this entry or before, or 0.
func (s *Step) returnsTo(had *logpb.Scope) uint64 {
	if s.command.GetResign().GetLapsed() && had.GetLeader() != 0 && had.Ask == nil && s.Before.pooled(had) && !s.lapsesAgain(had) {
		return had.Leader
	}
	return had.GetReturnsTo()
}

// checkReturn checks that such a session wins if it can. It reports whether that has decided the election.
func (c *contest) checkReturn(winner *logpb.Session) (decided bool) {
	x := c.After.session(c.returnsTo(c.Before.scope(c.scope.Spec.Id)))
	decided = x != nil && !x.Noted && c.After.pooled(c.scope) && c.able(x)
	if decided && winner != x {
		c.Fail(check.FormerOwnerProperty, c.scope.Spec.Id, "revision %d gives {%v} away after a late renewal of session %d", c.After.Revision, c.scope, x.Id)
	}
	return decided
}
