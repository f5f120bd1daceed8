package transition

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

// OwedShards lists the vacant shards that have a responsive candidate with room, unless elections wait for earlier leases.
func OwedShards(at *State, limits registry.Limits) (owed []*logpb.Scope) {
	s := &Step{After: at, Limits: limits}
	for _, sc := range at.Scopes {
		if sc.Leader == 0 && at.isShard(sc) && at.WaitNs == 0 &&
			slices.ContainsFunc(at.Sessions, func(x *logpb.Session) bool { return !x.Noted && s.canTake(x, sc) }) {
			owed = append(owed, sc)
		}
	}
	return owed
}

// SecondWait returns how much longer a failed shard may stay vacant, because all its workers were new when its retry was due.
func SecondWait(sc *logpb.Scope) time.Duration {
	if sc.AwaitsRetry && sc.WaitingSinceNs != 0 {
		return core.ColdStart
	}
	return 0
}

// hasDeadline reports whether a vacant shard has begun to wait in the last 30 s.
func (s *Step) hasDeadline(sc *logpb.Scope) bool {
	return sc.GetWaitingSinceNs() != 0 && time.Duration(s.WallNs-sc.WaitingSinceNs).Abs() < 30*time.Second
}

// mayWait reports whether the shard is vacant, all its candidates are new, and its deadline has not passed.
func (c *contest) mayWait() bool {
	had := c.Before.scope(c.scope.Spec.Id)
	waited := time.Duration(c.WallNs - had.GetWaitingSinceNs())
	overdue := c.hasDeadline(had) && (waited >= core.ColdStart || waited <= -time.Second)
	resigned := c.command.GetResign() != nil && had.GetLeader() != 0
	return c.After.pooled(c.scope) && !overdue && !resigned && c.incumbent == nil &&
		!c.anyAble(func(x *logpb.Session) bool { return c.age(x) >= core.ColdStart })
}

// checkWait checks that a vacancy keeps its deadline. The wait counts from when the first new candidate joined, and an expired
// lease counts as a second of it.
func (s *Step) checkWait(had, sc *logpb.Scope) {
	want := had.WaitingSinceNs
	switch {
	case sc.Leader != 0:
		want = 0
	case sc.Fence == had.Fence && s.hasDeadline(had), sc.WaitingSinceNs == want:
	case len(s.Outcome.Commands) > 1 || s.Outcome.Commands[0].GetOpenSession().GetReplaces() != 0:
		return // the candidates may have changed since
	default:
		if want = s.WallNs; s.Outcome.Commands[0].GetKeeper() != nil {
			want -= int64(time.Second)
		}
		for _, x := range s.After.Sessions {
			if _, stands := priority(x, sc); stands && !s.After.excluded(x) && s.age(x) < core.ColdStart {
				want = min(want, x.JoinedNs)
			}
		}
	}
	if sc.WaitingSinceNs != want {
		s.Fail(check.StepsProperty, sc.Spec.Id, "at revision %d, the wait of {%v} should count from %d", s.After.Revision, sc, want)
	}
}

// awaitsResponse reports whether a session cannot be elected for a shard, because it is marked unresponsive.
func (s *State) awaitsResponse(x *logpb.Session, sc *logpb.Scope) bool {
	return x.Noted && s.pooled(sc)
}
