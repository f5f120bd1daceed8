package apply

import (
	"cmp"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// A job is a scope whose leaders do one piece of work each. The leader asks whether its key is
// completed (BeginRun), and reports the result when it resigns. Only the leader can begin, and a result
// counts only until the next run begins, so no run of a key begins after its success was recorded.
// [tables.JobHistory] decides which keys may run, and job_eviction.go which are forgotten.

func (g *Machine) beginRun(c *logpb.BeginRun, result *core.Result) *core.Error {
	s, err := g.liveSession(c.Session)
	if err != nil {
		return err
	}
	sc := s.Leads[c.Scope]
	if sc == nil || sc.Fence != c.Fence {
		return core.Refuse(core.CodeNotLeader, "session %d does not lead scope %q under fence %d", c.Session, c.Scope, c.Fence)
	}
	history := g.JobHistoryAt(c.Scope, g.Entry.WallNs)
	repeated := history.Job.GetLastRun().GetFence() == c.Fence
	if repeated && history.Job.LastRun.Key != c.Key {
		return core.Refuse(core.CodeConflict, "a run with another key has begun under fence %d; resign, and campaign again for the next run", c.Fence)
	}
	run := &logpb.Run{
		Key: c.Key, MemberId: s.MemberId, Fence: c.Fence, Result: logpb.Run_RESULT_RUNNING, StartedNs: g.Entry.WallNs,
		Period: c.Period, MaxRunNs: c.MaxRunNs,
	}
	if !g.Follows(rule.JobKeys) {
		if repeated {
			return nil
		}
		return g.beginRunV4(c, run, result)
	}
	result.Verdict, result.Attempts = core.KeyDue, history.Find(c.Key, c.Period).GetAttempts()
	if repeated {
		return nil
	}
	if result.Verdict = history.Verdict(c); result.Verdict != core.KeyDue {
		result.Completed = true
		return nil
	}
	if sc.Ask != nil && g.Follows(rule.UndisturbedRuns) { // the handover would end the run at once, and use up an attempt
		return core.Refuse(core.CodeNotLeader, "scope %q is being handed over, so the run was not begun; resign, and campaign again", c.Scope)
	}
	job, err := g.admitKey(c.Scope, c.Period)
	if err != nil {
		return err
	}
	result.Attempts++
	if g.Follows(rule.TracedRuns) {
		run.Process, run.Attempt = s.Process, result.Attempts
	}
	if g.Follows(rule.QuietUnstartedRuns) {
		keepReplaced(job, run)
	}
	job.PeriodNs, job.OverdueAfterNs, job.EarlierSuccess, job.LastRun = c.PeriodNs, c.OverdueAfterNs, tables.LastSuccess(job), run
	g.putKey(job, keyOfLastRun(job, result.Attempts))
	return nil
}

func keyOfLastRun(job *logpb.Job, attempts uint32) *logpb.JobKey {
	run := job.LastRun
	return &logpb.JobKey{Key: run.Key, Period: run.Period, Result: run.Result, Attempts: attempts, PeriodNs: job.PeriodNs, OverdueAfterNs: job.OverdueAfterNs}
}

// waitingSince returns [logpb.Stand.Since] for a new candidacy.
func (g *Machine) waitingSince(sel *logpb.Selector) uint64 {
	if g.Jobs.Get(sel.GetId()) == nil || !g.Follows(rule.JobsInTurn) {
		return 0
	}
	return g.State.Revision
}

// mustNotDisturb reports whether only an operator or a lost lease may end the leadership of a scope.
func (g *Machine) mustNotDisturb(sc *scope) bool {
	return g.Follows(rule.UndisturbedRuns) && tables.IsRunning(g.Jobs.Get(sc.Spec.Id))
}

// resignAndFinish records the results that a resignation carries, and releases its scopes.
func (g *Machine) resignAndFinish(c *logpb.Resign, result *core.Result) *core.Error {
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
func (g *Machine) finishRun(s *session, o *logpb.RunOutcome) bool {
	job, result := g.Jobs.Get(o.Scope), logpb.Run_RESULT_FAILED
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
func (g *Machine) interruptRun(sc *scope) {
	if job := g.Jobs.Get(sc.Spec.Id); tables.IsRunning(job) {
		g.endRun(job, logpb.Run_RESULT_INTERRUPTED, "")
	}
}

func (g *Machine) endRun(job *logpb.Job, result logpb.Run_Result, failure string) {
	job, run := tables.CloneJob(job), tables.CloneRun(job.LastRun)
	run.Result, run.Error, run.DurationNs = result, failure, max(0, g.Entry.WallNs-run.StartedNs)
	job.LastRun = run
	if result == logpb.Run_RESULT_SUCCEEDED {
		job.EarlierSuccess = nil
	}
	if result != logpb.Run_RESULT_INTERRUPTED {
		job.EarlierRun, job.EarlierKey = nil, nil
	}
	if !g.Follows(rule.JobKeys) {
		g.endRunV4(job)
		return
	}
	key := tables.HistoryOf(job).Find(run.Key, run.Period)
	if tables.KeySucceeded(key) { // an operator has marked it
		g.Jobs.Put(job)
		return
	}
	g.putKey(job, keyOfLastRun(job, max(key.GetAttempts(), 1)))
}

func (g *Machine) beginRunV4(c *logpb.BeginRun, run *logpb.Run, result *core.Result) *core.Error {
	job := g.Jobs.Get(c.Scope)
	if slices.Contains(job.GetCompleted(), c.Key) {
		result.Completed = true
		return nil
	}
	begun := &logpb.Job{Scope: c.Scope, PeriodNs: c.PeriodNs, EarlierSuccess: tables.LastSuccess(job), Completed: job.GetCompleted(), LastRun: run}
	if !makeRoomV4(&g.Jobs, begun) {
		return jobsFull()
	}
	g.Jobs.Put(begun)
	g.History.MakeRoomFor(g.Jobs.Bytes)
	return nil
}

func (g *Machine) endRunV4(job *logpb.Job) {
	if job.LastRun.Result == logpb.Run_RESULT_SUCCEEDED {
		job.Completed = append(tables.LastKeys(job.Completed, core.MaxCompletedKeys-1), job.LastRun.Key)
	}
	g.Jobs.Put(job)
}

// putKey makes k the newest key of a job, and stores the job, which must be the caller's own copy.
func (g *Machine) putKey(job *logpb.Job, k *logpb.JobKey) {
	k.Revision, k.WallS = g.State.Revision, int64(tables.UnixSeconds(g.Entry.WallNs))
	job.Keys = append(tables.Without(job.Keys, func(old *logpb.JobKey) bool { return tables.IsKey(old, k.Key, k.Period) }), k)
	if k.Period != nil {
		g.dropPastPeriods(job, k.Period.Schedule, tables.KeptKeys-1)
	}
	if len(job.Completed)+len(job.Keys) > g.Jobs.MaxKeys {
		g.forgetOldestKeys(job, g.Jobs.MaxKeys/8*7)
	}
	g.Jobs.Put(job)
	g.History.MakeRoomFor(g.Jobs.Bytes)
}

func (g *Machine) announcePeriod(c *logpb.AnnouncePeriod) *core.Error {
	h := g.JobHistoryAt(c.Scope, g.Entry.WallNs)
	if h.Find(c.Key, c.Period) != nil || h.Verdict(&logpb.BeginRun{Key: c.Key, Period: c.Period}) != core.KeyDue {
		return nil
	}
	job, err := g.admitKey(c.Scope, c.Period)
	if err == nil {
		g.putKey(job, &logpb.JobKey{Key: c.Key, Period: c.Period})
	}
	return err
}

// campaignOnce holds an ordinary election with a candidacy that ends at once. It changes nothing if the scope is led, or the key
// must not run.
func (g *Machine) campaignOnce(c *logpb.Stand, result *core.Result) *core.Error {
	s, err := g.liveSession(c.Session)
	if err != nil {
		return err
	}
	id := c.Selector.GetId()
	_, led := g.Token(id)
	campaigns := slices.ContainsFunc(s.Stands, func(st *logpb.Stand) bool { return core.SameSelector(st.Selector, c.Selector) })
	if led || campaigns || s.Noted || c.Run != nil && g.JobHistoryAt(id, g.Entry.WallNs).Verdict(c.Run) != core.KeyDue {
		return nil
	}
	forming := g.State.Forming
	g.State.Forming = forming && !g.FormsWithoutCandidates()
	if err := g.addCandidacy(c); err != nil {
		g.State.Forming = forming
		return err
	}
	_ = g.withdraw(&logpb.Withdraw{Session: c.Session, Selector: c.Selector}, result) // the candidacy has just been added
	sc := s.Leads[id]
	if sc == nil {
		return nil
	}
	if c.Run != nil {
		run := tables.ShallowClone(c.Run)
		run.Session, run.Fence = c.Session, sc.Fence
		if err := g.beginRun(run, result); err != nil || result.Completed {
			_ = g.resign(&logpb.Resign{Session: c.Session, GivenUp: []*logpb.Leadership{{Scope: id, Fence: sc.Fence}}}, &core.Result{}) // it leads
			return err
		}
	}
	result.Session, result.Fence = c.Session, sc.Fence
	return nil
}

// A caller that is cancelled after its run has begun reports the run as unstarted. That returns its attempt. From protocol 9 on, it
// also leaves the job's problems and metrics as they were before the run.

// keepReplaced saves what a new run is about to replace in a job, which must be the caller's own copy.
func keepReplaced(job *logpb.Job, run *logpb.Run) {
	job.EarlierRun, job.EarlierKey = tables.MonitoredRun(job), tables.HistoryOf(job).Find(run.Key, run.Period)
	if job.EarlierRun.GetResult() == logpb.Run_RESULT_SUCCEEDED {
		job.EarlierRun = nil
	}
}

// returnAttempt stops counting a job's last run, which has just failed without having started. had is the job before that result.
func (g *Machine) returnAttempt(had *logpb.Job) {
	job, quiet := tables.ShallowClone(g.Jobs.Get(had.Scope)), g.Follows(rule.QuietUnstartedRuns)
	if quiet {
		job.LastRun, job.EarlierRun = tables.ShallowClone(job.LastRun), had.EarlierRun
		job.LastRun.Unstarted = true
	}
	switch key := tables.HistoryOf(job).Find(job.LastRun.Key, job.LastRun.Period); {
	case key.GetAttempts() == 0 || tables.KeySucceeded(key):
		g.Jobs.Put(job)
	case tables.HasBegun(had.EarlierKey) && had.EarlierKey.Attempts == key.Attempts-1: // otherwise an operator has forgotten it
		g.restoreKey(job, had.EarlierKey)
	default:
		next := keyOfLastRun(job, key.Attempts-1)
		if quiet && next.Attempts == 0 {
			other := tables.HistoryOf(job).NewestKey(key.Period.GetSchedule(), func(k *logpb.JobKey) bool { return k != key && tables.HasBegun(k) })
			next.Result, next.FirstUnstarted = logpb.Run_RESULT_UNSPECIFIED, other == nil
		}
		g.putKey(job, next)
	}
}

// restoreKey is like putKey, but k keeps its time and its position.
func (g *Machine) restoreKey(job *logpb.Job, k *logpb.JobKey) {
	job.Keys = append(tables.Without(job.Keys, func(old *logpb.JobKey) bool { return tables.IsKey(old, k.Key, k.Period) }), k)
	slices.SortStableFunc(job.Keys, func(a, b *logpb.JobKey) int { return cmp.Compare(a.Revision, b.Revision) })
	g.Jobs.Put(job)
	g.History.MakeRoomFor(g.Jobs.Bytes)
}

// The audit trail is the history of runs: the record that ends a leadership also describes its run. A result that arrives
// later gets a second record with the same fence.

// endingRun describes the run, if any, of a leadership that is ending.
func (g *Machine) endingRun(sc *scope) core.RunDetails {
	run := g.Jobs.Get(sc.Spec.Id).GetLastRun()
	if run == nil || run.Fence != sc.Fence || !g.Follows(rule.TracedRuns) {
		return core.RunDetails{}
	}
	return traceOf(run)
}

// recordLateResult records the result of a scope's last run, unless the record of a resignation is about to.
func (g *Machine) recordLateResult(s *session, scope string) {
	run := g.Jobs.Get(scope).LastRun
	if sc := s.Leads[scope]; sc != nil && sc.Fence == run.Fence || !g.Follows(rule.TracedRuns) {
		return
	}
	g.appendRecord(&core.Record{
		Kind: uint32(core.EventJobChanged), Scope: scope, MemberId: run.MemberId, Fence: run.Fence, Reason: core.ReasonLateResult,
		Subject: core.Details{Process: run.Process, Run: traceOf(run)}.String(),
	})
}

func traceOf(run *logpb.Run) core.RunDetails {
	d := core.RunDetails{
		Key: run.Key, Schedule: run.Period.GetSchedule(), Attempt: run.Attempt, StartedNs: run.StartedNs, Result: tables.ResultName(run.Result), Error: run.Error,
	}
	if d.Result == core.RunRunning {
		d.Result = core.RunInterrupted
	}
	return d
}

// editJob completes or forgets a key for an operator, or forgets a schedule.
func (g *Machine) editJob(c *logpb.EditJob) *core.Error {
	found := tables.Without(g.Jobs.Get(c.Scope).GetKeys(), func(k *logpb.JobKey) bool {
		return c.Key != "" && k.Key != c.Key || c.Period != nil && k.Period.GetSchedule() != c.Period.Schedule
	})
	if schedules := tables.HistoryOf(&logpb.Job{Keys: found}).Schedules(); len(schedules) > 1 {
		return core.Refuse(core.CodeConflict, "job %q has the key %q in the schedules %s; name one of them",
			c.Scope, c.Key, strings.Join(schedules, " and "))
	}
	edit := g.forgetKeys
	if c.Complete {
		edit = g.completeKey
	}
	if err := edit(c, found); err != nil {
		return err
	}
	if sc := g.Scopes[c.Scope]; sc != nil && sc.Abandoned { // the operator has dealt with the run that was interrupted
		g.EditScope(sc)
		sc.Abandoned = false
		g.Demand.Update(sc)
	}
	return nil
}

// completeKey marks the keys that the command names, or adds a named key if there are none. A run of the key continues.
func (g *Machine) completeKey(c *logpb.EditJob, found []*logpb.JobKey) *core.Error {
	if len(found) == 0 && c.Period != nil { // only callers know which periods a schedule has
		return core.Refuse(core.CodeNotFound, "job %q does not know %s; leave the schedule out to mark that key for all schedules", c.Scope, editedKeys(c))
	}
	if len(found) == 0 {
		found = []*logpb.JobKey{{Key: c.Key}}
	}
	for _, k := range found {
		job, err := g.admitKey(c.Scope, k.Period)
		if err != nil {
			return err
		}
		k = tables.ShallowClone(k)
		k.Result = logpb.Run_RESULT_SUCCEEDED
		g.putKey(job, k)
	}
	g.recordJob(c.Scope, core.ReasonKeyCompleted, editedKeys(c))
	return nil
}

// forgetKeys also removes the key as a named one, because that would count for every schedule.
func (g *Machine) forgetKeys(c *logpb.EditJob, found []*logpb.JobKey) *core.Error {
	old := g.Jobs.Get(c.Scope)
	if old == nil {
		return core.Refuse(core.CodeNotFound, "scope %q has no job history", c.Scope)
	}
	forgets := func(k *logpb.JobKey) bool { return slices.Contains(found, k) || k.Key == c.Key && k.Period == nil }
	if tables.IsRunning(old) && slices.ContainsFunc(old.Keys, func(k *logpb.JobKey) bool { return forgets(k) && ofLastRun(old, k) }) {
		return core.Refuse(core.CodeConflict, "the key %q of job %q is running; wait for its result, or evict its leader", old.LastRun.Key, c.Scope)
	}
	job := tables.ShallowClone(old)
	job.Keys, job.Completed = tables.Without(old.Keys, forgets), tables.Without(old.Completed, func(key string) bool { return key == c.Key })
	if len(job.Keys) == len(old.Keys) && len(job.Completed) == len(old.Completed) {
		return core.Refuse(core.CodeNotFound, "job %q does not remember %s", c.Scope, editedKeys(c))
	}
	g.Jobs.Put(job)
	g.recordJob(c.Scope, core.ReasonKeyForgotten, editedKeys(c))
	return nil
}

// editedKeys describes the keys of an edit, for a record or a refusal.
func editedKeys(c *logpb.EditJob) string {
	switch {
	case c.Period == nil:
		return c.Key
	case c.Key == "":
		return "schedule " + c.Period.Schedule
	}
	return c.Key + " of schedule " + c.Period.Schedule
}

func (g *Machine) recordJob(scope, reason, keys string) {
	g.appendRecord(&core.Record{Kind: uint32(core.EventJobChanged), Scope: scope, Reason: reason, Subject: keys})
}
