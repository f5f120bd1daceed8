package registry

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A job is a scope whose leaders do one piece of work each. The leader asks whether its key is
// completed (BeginRun), and reports the result when it resigns. Only the leader can begin, and a result
// counts only until the next run begins, so no run of a key begins after its success was recorded.
// job_keys.go decides which keys may run, and job_room.go which are forgotten.

func (g *Registry) beginRun(c *logpb.BeginRun, result *core.Result) *core.Error {
	s, err := g.liveSession(c.Session)
	if err != nil {
		return err
	}
	sc := s.leads[c.Scope]
	if sc == nil || sc.Fence != c.Fence {
		return core.Refuse(core.CodeNotLeader, "session %d does not lead scope %q under fence %d", c.Session, c.Scope, c.Fence)
	}
	history := g.JobHistoryAt(c.Scope, g.entry.WallNs)
	repeated := history.job.GetLastRun().GetFence() == c.Fence
	if repeated && history.job.LastRun.Key != c.Key {
		return core.Refuse(core.CodeConflict, "a run with another key has begun under fence %d; resign, and campaign again for the next run", c.Fence)
	}
	run := &logpb.Run{
		Key: c.Key, MemberId: s.MemberId, Fence: c.Fence, Result: logpb.Run_RESULT_RUNNING, StartedNs: g.entry.WallNs,
		Period: c.Period, MaxRunNs: c.MaxRunNs,
	}
	if !g.follows(jobKeys) {
		if repeated {
			return nil
		}
		return g.beginRunV4(c, run, result)
	}
	result.Verdict, result.Attempts = core.KeyDue, history.find(c.Key, c.Period).GetAttempts()
	if repeated {
		return nil
	}
	if result.Verdict = history.Verdict(c); result.Verdict != core.KeyDue {
		result.Completed = true
		return nil
	}
	if sc.Ask != nil && g.follows(undisturbedRuns) { // the handover would end the run at once, and use up an attempt
		return core.Refuse(core.CodeNotLeader, "scope %q is being handed over, so the run was not begun; resign, and campaign again", c.Scope)
	}
	job, err := g.admitKey(c.Scope, c.Period)
	if err != nil {
		return err
	}
	result.Attempts++
	if g.follows(tracedRuns) {
		run.Process, run.Attempt = s.Process, result.Attempts
	}
	if g.follows(quietUnstartedRuns) {
		keepReplaced(job, run)
	}
	job.PeriodNs, job.OverdueAfterNs, job.EarlierSuccess, job.LastRun = c.PeriodNs, c.OverdueAfterNs, lastSuccess(job), run
	g.putKey(job, keyOfLastRun(job, result.Attempts))
	return nil
}

func keyOfLastRun(job *logpb.Job, attempts uint32) *logpb.JobKey {
	run := job.LastRun
	return &logpb.JobKey{Key: run.Key, Period: run.Period, Result: run.Result, Attempts: attempts, PeriodNs: job.PeriodNs, OverdueAfterNs: job.OverdueAfterNs}
}

// waitingSince returns [logpb.Stand.Since] for a stand that is made now.
func (g *Registry) waitingSince(sel *logpb.Selector) uint64 {
	if g.jobs.get(sel.GetId()) == nil || !g.follows(jobsInTurn) {
		return 0
	}
	return g.state.Revision
}

// mustNotDisturb reports whether only an operator or a lost lease may end the leadership of a scope.
func (g *Registry) mustNotDisturb(sc *scope) bool {
	return g.follows(undisturbedRuns) && running(g.jobs.get(sc.Spec.Id))
}

func lastSuccess(job *logpb.Job) *logpb.Run {
	if job.GetLastRun().GetResult() == logpb.Run_RESULT_SUCCEEDED {
		return job.LastRun
	}
	return job.GetEarlierSuccess()
}

func running(job *logpb.Job) bool { return job.GetLastRun().GetResult() == logpb.Run_RESULT_RUNNING }

// resignAndFinish records the results that a resignation carries, and releases its scopes.
func (g *Registry) resignAndFinish(c *logpb.Resign, result *core.Result) *core.Error {
	if len(c.Finished) == 0 {
		return g.resign(c, result)
	}
	s, err := g.liveSession(c.Session) // anybody may name an ended session, so it proves no identity
	if err != nil {
		return err
	}
	for _, o := range c.Finished {
		if !g.finishRun(s, o) && err == nil {
			err = core.Refuse(core.CodeNotLeader, "the result was not recorded: member %q began no run of scope %q under fence %d, or a later run has begun", s.MemberId, o.Scope, o.Fence)
		}
	}
	_ = g.resign(c, result) // it refuses only if the leaderships have ended, and a result may arrive after that
	return err
}

// finishRun records the result of a run, and reports whether the history now has that result.
func (g *Registry) finishRun(s *session, o *logpb.RunOutcome) bool {
	job, result := g.jobs.get(o.Scope), logpb.Run_RESULT_FAILED
	if o.Succeeded {
		result = logpb.Run_RESULT_SUCCEEDED
	}
	last := job.GetLastRun()
	switch {
	case last == nil:
		return false
	case last.Fence != o.Fence:
		return o.Succeeded && job.EarlierSuccess != nil && job.EarlierSuccess.Fence == o.Fence
	case last.MemberId != s.MemberId:
		return false
	case last.Result == logpb.Run_RESULT_SUCCEEDED || last.Result == logpb.Run_RESULT_FAILED:
		return last.Result == result
	}
	g.endRun(job, result, o.Error)
	if o.Unstarted {
		g.returnAttempt(job)
	}
	g.recordLateResult(s, o.Scope)
	return true
}

// interruptRun ends the run, if any, of a leadership that ends without a result.
func (g *Registry) interruptRun(sc *scope) {
	if job := g.jobs.get(sc.Spec.Id); running(job) {
		g.endRun(job, logpb.Run_RESULT_INTERRUPTED, "")
	}
}

func (g *Registry) endRun(job *logpb.Job, result logpb.Run_Result, failure string) {
	job, run := shallowClone(job), shallowClone(job.LastRun)
	run.Result, run.Error, run.DurationNs = result, failure, max(0, g.entry.WallNs-run.StartedNs)
	job.LastRun = run
	if result == logpb.Run_RESULT_SUCCEEDED {
		job.EarlierSuccess = nil
	}
	if result != logpb.Run_RESULT_INTERRUPTED {
		job.EarlierRun, job.EarlierKey = nil, nil
	}
	if !g.follows(jobKeys) {
		g.endRunV4(job)
		return
	}
	key := JobHistory{job: job}.find(run.Key, run.Period)
	if succeeded(key) { // an operator has marked it
		g.jobs.put(job)
		return
	}
	g.putKey(job, keyOfLastRun(job, max(key.GetAttempts(), 1)))
}
