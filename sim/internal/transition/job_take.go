package transition

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

// take checks a candidacy that lasts for one election, and begins a run if it wins.
func (s *Step) take(c *logpb.Stand) {
	b, id := s.Before, c.Selector.Id
	x := b.session(c.Session)
	if x == nil || x.Noted || b.scope(id).GetLeader() != 0 || standsWith(x, c.Selector) || c.Run != nil && s.verdict(c.Run) != core.KeyDue {
		s.live(c.Session)
		s.unchanged("must take nothing")
		s.want(s.result.Fence == 0 && same(x, s.After.session(c.Session)) && same(b.job(id), s.After.job(id)), id, "must take nothing")
		return
	}
	sc, now := s.After.scope(id), s.After.session(c.Session)
	s.want(slices.EqualFunc(now.GetStands(), x.Stands, sameStand), id, "left the candidacies %v", now.GetStands())
	if s.jobLimited() || s.live(c.Session, s.overScopeQuota(demanded(c))) == nil {
		s.want(sc.GetLeader() != c.Session || s.After.eligible(now, sc), id, "was refused, but kept the scope")
		return
	}
	during := s.duringTake(c)
	during.checkDemands(c)
	during.checkElections()
	if sc.GetLeader() != c.Session {
		s.want(s.result.Fence == 0 && same(b.job(id), s.After.job(id)), id, "lost the election, but has a fence or a run")
		planned := s.fillable(b, b.scope(id)) && !during.canTake(during.After.session(x.Id), sc) // it already waited for the registrar's plan
		s.want(b.delaysTakes() || s.Outcome.Unfilled || planned || !s.fillable(during.After, sc), id, "left a scope vacant that it could lead")
		return
	}
	s.promise(s.result.Fence == sc.Fence && s.result.Session == c.Session, check.TakenFenceProperty, id,
		"was taken under fence %d, but its caller is told {%v}", sc.Fence, s.result)
	if c.Run == nil {
		s.want(same(b.job(id), s.After.job(id)), id, "took a lock, but changed the job")
		return
	}
	run := proto.CloneOf(c.Run)
	run.Session, run.Fence = c.Session, sc.Fence
	s.checkBegun(run)
}

// delaysTakes reports whether a formation applies to takes: it is the first, waits for old leases, or has a candidate.
func (s *State) delaysTakes() bool {
	return s.Forming && (s.Formation == 1 || s.WaitNs > 0 || s.standing() > 0)
}

// duringTake returns the step as it would be if the candidacy of a take had stayed.
func (s *Step) duringTake(c *logpb.Stand) *Step {
	stand := &logpb.Stand{Selector: c.Selector, Priority: c.Priority}
	if s.Before.job(c.Selector.Id) != nil {
		stand.Since = s.After.Revision
	}
	x := proto.CloneOf(s.After.session(c.Session))
	x.Stands = append(x.Stands, stand)
	step, state := *s, *s.After
	state.State = shallowCopy(s.After.State)
	state.Sessions, state.Forming = slices.Clone(state.Sessions), state.Forming && s.Before.delaysTakes()
	state.Sessions[slices.Index(state.Sessions, s.After.session(x.Id))] = x
	step.After = &state
	return &step
}

// givenBack counts the runs of a scope that the entry reports as not started.
func (s *Step) givenBack(scope string) (n uint32) {
	for _, c := range s.Outcome.Commands {
		n += uint32(lists.Count(c.GetResign().GetFinished(), func(o *logpb.RunOutcome) bool { return o.Scope == scope && o.Unstarted }))
	}
	return n
}

// checkAttempts checks that an accepted result returns its attempt if and only if the work was not started.
func (s *Step) checkAttempts(o *logpb.RunOutcome, had, now *logpb.Job) {
	run := had.LastRun
	was, is := keyOf(had, run.Key, run.Period), keyOf(now, run.Key, run.Period)
	if was.GetAttempts() == 0 || is == nil {
		return
	}
	want := was.Attempts
	if o.Unstarted && was.Result != succeeded {
		want--
	}
	s.promise(is.Attempts == want, check.CountedAttemptsProperty, o.Scope, "has %d attempts of %s instead of %d", is.Attempts, run.Key, want)
}

// KeepsAttempt reports whether the last run of a scope has failed under a fence, and still counts as an attempt.
func KeepsAttempt(state *logpb.State, scope string, fence uint64) bool {
	j := (&State{State: state}).job(scope)
	run := j.GetLastRun()
	k := keyOf(j, run.GetKey(), run.GetPeriod())
	return run.GetFence() == fence && k.GetResult() == logpb.Run_RESULT_FAILED && k.Attempts >= run.Attempt
}
