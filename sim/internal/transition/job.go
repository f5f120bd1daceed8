package transition

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

const (
	// aheadSeconds is how long before its start a period may be recorded and still supersede others.
	aheadSeconds = 60

	running, succeeded = logpb.Run_RESULT_RUNNING, logpb.Run_RESULT_SUCCEEDED
)

func (s *State) job(scope string) *logpb.Job {
	return lists.First(s.Jobs, func(j *logpb.Job) bool { return j.Scope == scope })
}

// runProtects reports whether only an operator or a lost lease may end the leadership of a scope.
func (s *State) runProtects(scope string) bool {
	return s.job(scope).GetLastRun().GetResult() == running
}

func (s *State) horizon(scope string) uint64 {
	if j := s.job(scope); j != nil {
		return j.Horizon
	}
	return s.JobHorizon
}

// keysOf returns all keys of a job, with those of protocol 4 as named keys.
func keysOf(j *logpb.Job) (all []*logpb.JobKey) {
	for _, key := range j.GetCompleted() {
		all = append(all, &logpb.JobKey{Key: key, Result: succeeded})
	}
	return append(all, j.GetKeys()...)
}

func keyOf(j *logpb.Job, key string, p *logpb.Period) *logpb.JobKey {
	return lists.First(keysOf(j), func(k *logpb.JobKey) bool { return k.Key == key && k.Period.GetSchedule() == p.GetSchedule() })
}

func startOf(p *logpb.Period) int64 { return p.StartS*int64(time.Second) + int64(p.StartNs) }

func (s *Step) superseded(j *logpb.Job, p *logpb.Period) bool {
	ownDates := s.Before.ClusterId == core.DirectCluster
	later, earlier := 0, 0
	for _, k := range j.GetKeys() {
		switch {
		case p == nil || k.Period.GetSchedule() != p.Schedule || k.Period.StartS-k.WallS > aheadSeconds:
		case startOf(k.Period) <= startOf(p):
			earlier++
		case !ownDates || k.Period.StartS-max(s.WallNs, 0)/int64(time.Second) <= aheadSeconds:
			return true
		default:
			later++
		}
	}
	return earlier == 0 && (later >= shortHistory-1 || later > 0 && j.ThinnedAt != 0)
}

func completed(j *logpb.Job, key string, p *logpb.Period) bool {
	return slices.ContainsFunc(keysOf(j), func(k *logpb.JobKey) bool {
		otherSchedule := p != nil && k.Period != nil && k.Period.Schedule != p.Schedule
		return k.Key == key && k.Result == succeeded && !otherSchedule
	})
}

func (s *Step) verdict(c *logpb.BeginRun) string {
	j := s.Before.job(c.Scope)
	own := keyOf(j, c.Key, c.Period)
	switch {
	case completed(j, c.Key, c.Period):
		return core.KeyCompleted
	case s.superseded(j, c.Period):
		return core.KeySuperseded
	case own != nil && own.Result != running && c.MaxAttempts != 0 && own.Attempts >= c.MaxAttempts:
		return core.KeyExhausted
	case own == nil && c.Since != 0 && c.Since < s.Before.horizon(c.Scope):
		return core.KeyUncertain
	}
	return core.KeyDue
}

// promise reports a job unless a condition holds.
func (s *Step) promise(holds bool, p check.Property, scope, format string, args ...any) {
	if !holds {
		s.Fail(p, scope, "at revision %d, job %s %s; the entry holds %v", s.After.Revision, scope, fmt.Sprintf(format, args...), s.Outcome.Commands)
	}
}

// recordFor returns the first record of the entry about a scope that has one of the reasons, or nil.
func (s *Step) recordFor(scope string, reasons ...string) *core.Record {
	return lists.First(s.Outcome.Records, func(r *core.Record) bool { return r.Scope == scope && slices.Contains(reasons, r.Reason) })
}

// checkJobs checks what holds for the jobs after every entry.
func (s *Step) checkJobs() {
	size := 0
	for _, j := range s.After.Jobs {
		size += proto.Size(j)
		sc, run := s.After.scope(j.Scope), j.LastRun
		s.sound(run.GetResult() != running || sc.GetLeader() != 0 && sc.Fence == run.Fence, j.Scope, "a run of %s has outlived its leadership", j.Scope)
		if j != s.Before.job(j.Scope) && len(j.Completed) == 0 {
			named := len(slices.DeleteFunc(keysOf(j), func(k *logpb.JobKey) bool { return k.Period != nil }))
			s.sound(named <= cmp.Or(s.Limits.JobKeys, core.MaxJobKeys), j.Scope, "job %s has %d named keys", j.Scope, named)
		}
	}
	s.sound(size <= cmp.Or(s.Limits.JobBytes, core.MaxJobBytes), "", "the jobs take %d bytes", size)
	for _, had := range s.Before.Jobs {
		if s.Before.runProtects(had.Scope) {
			s.checkUndisturbed(had)
		}
		if !same(had, s.After.job(had.Scope)) && s.recordFor(had.Scope, core.ReasonScopeRetired) == nil {
			s.checkKeysKept(had)
		}
		s.checkTraced(had.Scope, had.LastRun, s.After.job(had.Scope).GetLastRun())
	}
}

// checkTraced checks that the entry that gives a run a result also has a record that says so.
func (s *Step) checkTraced(scope string, had, run *logpb.Run) {
	if had == nil || run == nil || had.Fence != run.Fence || had.Result == run.Result {
		return
	}
	want := core.RunDetails{
		Key: run.Key, Schedule: run.Period.GetSchedule(), Attempt: run.Attempt, StartedNs: run.StartedNs, Result: resultNames[run.Result], Error: run.Error,
	}
	s.promise(slices.ContainsFunc(s.Outcome.Records, func(r *core.Record) bool {
		return r.Scope == scope && r.Fence == run.Fence && core.DetailsOf(r).Run == want
	}), check.CommandEffectProperty, scope, "has no record of its run %+v", want)
}

// checkUndisturbed checks that neither rebalancing, fast failover nor a lack of room has ended a run.
func (s *Step) checkUndisturbed(had *logpb.Job) {
	for _, r := range s.Outcome.Records {
		if r.Scope != had.Scope || r.Fence != had.LastRun.Fence {
			continue
		}
		if kind := core.EventKind(r.Kind); kind == core.EventDrainRequested || kind.EndsLeadership() {
			moved := r.Reason == core.AskRebalance && s.Before.scope(had.Scope).GetAsk() == nil // an earlier request is from before protocol 5
			s.promise(!moved && r.Reason != core.ReasonSuspected, check.UndisturbedRunProperty, had.Scope, "is running, but got %s for %s", kind, r.Reason)
		}
	}
	sc := s.After.scope(had.Scope)
	stillLeads := sc.GetLeader() != 0 && sc.Fence == had.LastRun.Fence
	// A member that has forfeited its session reports the result through the next one, maybe before the old one is closed.
	reported := slices.ContainsFunc(s.Outcome.Commands, func(c *logpb.Command) bool {
		return c.GetResign().GetSession() != sc.GetLeader() &&
			slices.ContainsFunc(c.GetResign().GetFinished(), func(o *logpb.RunOutcome) bool { return o.Fence == had.LastRun.Fence })
	})
	s.promise(!stillLeads || reported || s.After.runProtects(had.Scope), check.UndisturbedRunProperty, had.Scope, "has lost its run, whose leader still leads")
}

// checkKeysKept checks that no key that could run again is lost without a record, and that the others never go back.
func (s *Step) checkKeysKept(had *logpb.Job) {
	const kept = check.KeptKeysProperty
	id, now := had.Scope, s.After.job(had.Scope)
	if s.recordFor(id, core.ReasonKeyForgotten) != nil {
		return // editJob checks it
	}
	forRoom := s.recordFor(id, core.ReasonHistoryShortened, core.ReasonHistoryForgotten) != nil
	s.promise(s.After.horizon(id) >= had.Horizon, kept, id, "has a lower horizon than before")
	for _, k := range keysOf(had) {
		switch is := keyOf(now, k.Key, k.Period); {
		case is == nil && forRoom:
			told := s.After.horizon(id) >= k.Revision || s.superseded(had, k.Period) || s.superseded(now, k.Period)
			s.promise(told, kept, id, "forgot %s, and a caller that waits for it cannot tell", k.Key)
		case is == nil:
			s.promise(s.superseded(now, k.Period), kept, id, "forgot %s without a record", k.Key)
			s.promise(k.Result != succeeded || slices.ContainsFunc(now.GetKeys(), func(o *logpb.JobKey) bool {
				return o.Result == succeeded && o.Period.GetSchedule() == k.Period.GetSchedule()
			}), kept, id, "forgot %s, the latest success of its schedule", k.Key)
		case !forRoom:
			s.promise(is.Attempts+s.givenBack(id) >= k.Attempts && (k.Result != succeeded || is.Result == succeeded), kept, id, "changed {%v} into {%v}", k, is)
		}
	}
}

// jobLimited reports whether the command was refused for a limit that this run has lowered, or for that on schedules.
func (s *Step) jobLimited() bool {
	return s.code() == core.CodeLimit && (s.Limits.JobBytes != 0 || strings.Contains(s.result.Message, "schedules"))
}

func (s *Step) beginRun(c *logpb.BeginRun) {
	b, id := s.Before, c.Scope
	sc, had, now := b.scope(id), b.job(id), s.After.job(id)
	if b.session(c.Session) == nil || s.jobLimited() {
		s.want(s.code() != core.CodeOK && same(had.GetLastRun(), now.GetLastRun()), id, "should have begun no run")
		return
	}
	repeated, verdict := had.GetLastRun().GetFence() == c.Fence, s.verdict(c)
	if !s.accepted(id,
		refusal{sc.GetLeader() != c.Session || sc.Fence != c.Fence, core.CodeNotLeader},
		refusal{repeated && had.LastRun.Key != c.Key, core.CodeConflict},
		refusal{!repeated && verdict == core.KeyDue && sc.GetAsk() != nil, core.CodeNotLeader},
	) {
		s.want(same(had, now), id, "was refused, but changed the job")
		return
	}
	if repeated {
		verdict = core.KeyDue
	}
	s.promise(s.result.Completed == (verdict != core.KeyDue) && s.result.Verdict == verdict,
		check.RunOnceProperty, id, "answered {%v} for a key that is %s", s.result, verdict)
	if repeated || verdict != core.KeyDue {
		s.want(same(had, now), id, "began no run, but changed the job")
		return
	}
	s.checkBegun(c)
}

// checkBegun checks the job after a run has begun.
func (s *Step) checkBegun(c *logpb.BeginRun) {
	b, id := s.Before, c.Scope
	had, now := b.job(id), s.After.job(id)
	begun := &logpb.Run{
		Key: c.Key, MemberId: b.session(c.Session).MemberId, Fence: c.Fence, Result: running, StartedNs: s.WallNs, Period: c.Period, MaxRunNs: c.MaxRunNs,
		Process: b.session(c.Session).Process, Attempt: s.result.Attempts,
	}
	s.want(proto.Equal(now.GetLastRun(), begun) && now.PeriodNs == c.PeriodNs && now.OverdueAfterNs == c.OverdueAfterNs, id, "left the run {%v}", now.GetLastRun())
	s.want(same(now.GetEarlierSuccess(), lastSuccess(had)), id, "lost the job's last success")
	k, attempts := keyOf(now, c.Key, c.Period), keyOf(had, c.Key, c.Period).GetAttempts()+1
	s.want(k.GetResult() == running && k.Attempts == attempts && s.result.Attempts == attempts && k.Revision == s.After.Revision,
		id, "left the key {%v} in attempt %d", k, attempts)
}

func lastSuccess(j *logpb.Job) *logpb.Run {
	if j.GetLastRun().GetResult() == succeeded {
		return j.LastRun
	}
	return j.GetEarlierSuccess()
}

// finishRuns checks that a reported result is recorded unless a later run has begun, and that nothing else is.
func (s *Step) finishRuns(c *logpb.Resign) {
	x := s.Before.session(c.Session)
	for _, o := range c.Finished {
		had, now := s.Before.job(o.Scope), s.After.job(o.Scope)
		run, want := had.GetLastRun(), logpb.Run_RESULT_FAILED
		if o.Succeeded {
			want = succeeded
		}
		open := run.GetResult() == running || run.GetResult() == logpb.Run_RESULT_INTERRUPTED
		accepts := func(o *logpb.RunOutcome) bool {
			return x != nil && open && run.Fence == o.Fence && run.MemberId == x.MemberId
		}
		switch {
		case now == nil: // it was retired
		case accepts(o):
			s.checkAttempts(o, had, now)
			done := o.Succeeded || completed(had, run.Key, run.Period)
			s.promise(now.LastRun.GetResult() == want && now.LastRun.Error == o.Error, check.RunOnceProperty, o.Scope, "has the run {%v}", now.LastRun)
			s.promise(completed(now, run.Key, run.Period) == done || s.recordFor(o.Scope, core.ReasonHistoryShortened) != nil,
				check.RunOnceProperty, o.Scope, "is wrong about whether %s is completed", run.Key)
			s.want(len(c.Finished) > 1 || s.code() == core.CodeOK, o.Scope, "recorded the result, and should have said so")
		default:
			// The same command may also report the last run, which its own turn of this loop checks.
			alsoLast := slices.ContainsFunc(c.Finished, func(other *logpb.RunOutcome) bool { return other.Scope == o.Scope && accepts(other) })
			s.want(alsoLast || same(lastSuccess(had), lastSuccess(now)), o.Scope, "recorded a result that it must not accept")
			known := run.GetFence() == o.Fence && run.Result == want || o.Succeeded && had.GetEarlierSuccess().GetFence() == o.Fence
			s.want(known || s.code() != core.CodeOK, o.Scope, "confirmed a result that is not recorded")
		}
	}
}

func (s *Step) announcePeriod(c *logpb.AnnouncePeriod) {
	had, now := s.Before.job(c.Scope), s.After.job(c.Scope)
	if s.jobLimited() || !s.accepted(c.Scope) {
		return
	}
	if keyOf(had, c.Key, c.Period) != nil || s.verdict(&logpb.BeginRun{Scope: c.Scope, Key: c.Key, Period: c.Period}) != core.KeyDue {
		s.want(same(had, now), c.Scope, "has nothing to announce, but changed the job")
		return
	}
	k := keyOf(now, c.Key, c.Period)
	s.want(k != nil && k.Result == logpb.Run_RESULT_UNSPECIFIED && k.Attempts == 0 && k.WallS == max(s.WallNs, 0)/int64(time.Second),
		c.Scope, "left the key {%v}", k)
}

func (s *Step) editJob(c *logpb.EditJob) {
	id := c.Scope
	had, now := s.Before.job(id), s.After.job(id)
	named := func(k *logpb.JobKey) bool {
		return k.Key == c.Key && (c.Period == nil || k.Period == nil) || c.Period != nil && k.Period.GetSchedule() == c.Period.Schedule && (c.Key == "" || k.Key == c.Key)
	}
	schedules, found, inRun := map[string]bool{}, false, false
	unknownPeriod := c.Complete && c.Period != nil && keyOf(had, c.Key, c.Period) == nil
	for _, k := range keysOf(had) {
		if !named(k) {
			continue
		}
		found = true
		inRun = inRun || k.Revision != 0 && s.Before.runProtects(id) && k == keyOf(had, had.LastRun.Key, had.LastRun.Period)
		if k.Period != nil {
			schedules[k.Period.Schedule] = true
		}
	}
	if s.jobLimited() || !s.accepted(id,
		refusal{len(schedules) > 1, core.CodeConflict},
		refusal{!c.Complete && !found || unknownPeriod, core.CodeNotFound},
		refusal{!c.Complete && inRun, core.CodeConflict},
	) {
		return
	}
	s.want(!s.After.scope(id).GetAbandoned(), id, "left the scope abandoned")
	if c.Complete {
		done := completed(now, c.Key, c.Period) || s.superseded(now, c.Period)
		s.want(done && s.recordFor(id, core.ReasonKeyCompleted) != nil, id, "did not complete the key, or left no record")
		return
	}
	s.want(s.recordFor(id, core.ReasonKeyForgotten) != nil, id, "left no record")
	for _, k := range keysOf(had) {
		s.want((keyOf(now, k.Key, k.Period) == nil) == named(k), id, "must forget exactly the keys that it names, but was wrong about {%v}", k)
	}
}
