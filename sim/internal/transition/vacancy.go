package transition

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// serviceFailed reports whether the entry's only command says that the work of a scope's leader has failed, and that work was
// neither a lock nor a run.
func (s *Step) serviceFailed(had *logpb.Scope) bool {
	c := s.Outcome.Commands[0]
	listed := slices.Contains(slices.Concat(c.GetResign().GetFailed(), c.GetCloseSession().GetFailed()), had.GetFence())
	return listed && !had.Lock && s.Before.job(had.Spec.Id).GetLastRun().GetFence() != had.Fence
}

// checkFailureRecord checks that exactly the failures of services are recorded, and that they leave no scope idle.
func (s *Step) checkFailureRecord(r *core.Record) {
	failed := core.EventKind(r.Kind).EndsLeadership() && s.serviceFailed(s.Before.scope(r.Scope))
	if failed != core.DetailsOf(r).WorkFailed {
		s.Fail(check.TrueVacancyProperty, r.Scope, "{%v} is wrong about failed work, after {%v}", r, s.Outcome.Commands[0])
	}
	if sc := s.After.scope(r.Scope); failed && sc.GetOnDemand() && sc.Leader == 0 && !sc.Abandoned {
		s.Fail(check.TrueVacancyProperty, r.Scope, "revision %d lets {%v} become idle, although its work has failed", r.Revision, sc)
	}
}

// checkLockMark checks that an on-demand scope is marked if and only if its latest leader won it as a lock. had may be nil.
func (s *Step) checkLockMark(had, sc *logpb.Scope) {
	if len(s.Outcome.Commands) != 1 {
		return
	}
	want := had.GetLock()
	for _, r := range s.Outcome.Records {
		if r.Scope == sc.Spec.Id && core.EventKind(r.Kind) == core.EventElected {
			want = s.wonAsLock(r)
		}
	}
	if sc.Lock != (want && sc.OnDemand) {
		s.Fail(check.TrueVacancyProperty, sc.Spec.Id, "revision %d turns {%v} into {%v}, which is wrong about a lock", s.After.Revision, had, sc)
	}
}

func (s *Step) wonAsLock(elected *core.Record) bool {
	stands := slices.Clone(s.After.session(elected.Session).GetStands())
	if take := s.Outcome.Commands[0].GetStand(); take.GetOnce() && take.Session == elected.Session {
		stands = append(stands, take)
	}
	return !slices.ContainsFunc(stands, func(st *logpb.Stand) bool { return st.Selector.GetId() == elected.Scope && !st.Lock })
}
