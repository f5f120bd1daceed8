package registry

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file answers queries about the keys of a job, and detects jobs that have failed, hang or are overdue.

// JobHistory is what the registry knew about the keys of one job at some revision. Later entries do not change it. Two
// values are equal if the history has not changed between them.
type JobHistory struct{ keys tables.JobHistory }

// JobHistory returns the history of a scope's job, which may be empty.
func (g *Registry) JobHistory(scope string) JobHistory { return JobHistory{g.m.JobHistory(scope)} }

// JobHistoryAt is like [Registry.JobHistory], but gives the verdicts that an entry with this wall time would get.
//
// In direct mode, each entry carries the clock of its own copy, so a period from a host with a wrong date looks timely. It
// therefore supersedes others only for the copies whose clocks have reached it.
func (g *Registry) JobHistoryAt(scope string, wallNs int64) JobHistory {
	return JobHistory{g.m.JobHistoryAt(scope, wallNs)}
}

// Verdict returns [core.KeyDue] if the key of b has to run or is running, and otherwise the reason why it must not
// begin. It ignores the session and the fence of b.
func (h JobHistory) Verdict(b *logpb.BeginRun) string { return h.keys.Verdict(b) }

// Knows reports whether the history has a key in the schedule of period, which is nil for a named key.
func (h JobHistory) Knows(key string, period *logpb.Period) bool {
	return h.keys.Find(key, period) != nil
}

// Running returns the run that is in progress, or nil. It must not be modified.
func (h JobHistory) Running() *logpb.Run {
	if tables.IsRunning(h.keys.Job) {
		return h.keys.Job.LastRun
	}
	return nil
}

// Forgotten returns how many keys were forgotten to make room.
func (h JobHistory) Forgotten() uint64 { return h.keys.Job.GetForgotten() }

// Keys returns the latest n keys, oldest first. They must not be modified.
func (h JobHistory) Keys(n int) (keys []*logpb.JobKey) {
	recent := h.keys.Job.GetKeys()
	for _, key := range tables.LastKeys(h.keys.Job.GetCompleted(), max(0, n-len(recent))) {
		keys = append(keys, &logpb.JobKey{Key: key, Result: logpb.Run_RESULT_SUCCEEDED})
	}
	return append(keys, recent[max(0, len(recent)-n):]...)
}

const (
	// stopTime is how long a run may take to stop after its longest run time, before it counts as hung.
	stopTime = time.Minute
	// longRun is when a run with neither a limit nor a period counts as hung.
	longRun = 24 * time.Hour
	// failureShown is how long the failure of a named key is a problem. Nothing may ever run that job again.
	failureShown = 24 * time.Hour
	// futurePeriod is how far ahead a period must start to count as blocking its schedule. It is what callers' clocks may be ahead.
	futurePeriod = time.Minute
)

// JobProblem is something about a job that needs an operator's attention.
type JobProblem struct {
	Scope string
	// Kind is [core.RunFailed], [core.RunInterrupted], [core.JobHung] or [core.JobOverdue].
	Kind string
	// Key is empty for an overdue job that has no recorded success.
	Key, Schedule string
	// SinceWall is when the run ended, or when the hung run began, in Unix nanoseconds. Without a key, it is the earliest
	// known time of a run.
	SinceWall int64
	// Error describes a failure, if it is that of the job's last started run.
	Error string
}

// Problems returns the problems of all jobs at a wall time in Unix nanoseconds, sorted by scope.
func (l *JobListing) Problems(wallNs int64) (all []JobProblem) {
	for _, job := range l.jobs {
		all = append(all, JobHistory{tables.HistoryOf(job)}.Problems(wallNs, l.shift)...)
	}
	slices.SortStableFunc(all, func(a, b JobProblem) int { return cmp.Compare(a.Scope, b.Scope) })
	return all
}

// Problems returns the problems of the job at a wall time in Unix nanoseconds: at most one for its named keys, and one
// for each schedule. shift reports the changes of the clocks in time zones; nil means that there are none.
func (h JobHistory) Problems(wallNs int64, shift ClockShift) (all []JobProblem) {
	for _, schedule := range append([]string{""}, h.keys.Schedules()...) {
		p := cmp.Or(h.hung(schedule, wallNs), h.failed(schedule, wallNs), h.overdue(schedule, wallNs, shift))
		if p != nil && (p.Kind == core.JobHung || h.RecordedSchedule(schedule) == schedule) {
			p.Scope, p.Schedule = h.keys.Job.Scope, schedule
			all = append(all, *p)
		}
	}
	return all
}

// Overdue returns the scopes of the jobs that are overdue at a wall time in Unix nanoseconds, including those for which
// [JobListing.Problems] names a failed or hung run instead.
func (l *JobListing) Overdue(wallNs int64) (scopes []string) {
	for _, job := range l.jobs {
		h := JobHistory{tables.HistoryOf(job)}
		if slices.ContainsFunc(append([]string{""}, h.keys.Schedules()...), func(schedule string) bool {
			return h.overdue(schedule, wallNs, l.shift) != nil && h.RecordedSchedule(schedule) == schedule
		}) {
			scopes = append(scopes, job.Scope)
		}
	}
	return scopes
}

// BlockedJob is a schedule whose present period cannot run, because a period in the future supersedes it.
type BlockedJob struct {
	Scope, Schedule string
	// UntilWall is when the latest recorded period starts, in Unix nanoseconds.
	UntilWall int64
}

// Blocked returns the schedules that are blocked at a wall time in Unix nanoseconds, sorted by scope. Either they ran under
// clocks that were ahead, or that wall time is behind.
func (l *JobListing) Blocked(wallNs int64) (all []BlockedJob) {
	soonS := (wallNs + int64(futurePeriod)) / int64(time.Second)
	for _, job := range l.jobs {
		h := tables.HistoryOf(job)
		if l.ownDates {
			h.ReachedS = soonS
		}
		for _, schedule := range h.Schedules() {
			var latestS int64
			for _, k := range job.Keys {
				if k.Period.GetSchedule() == schedule && tables.BeganWhenRecorded(k) {
					latestS = max(latestS, k.Period.StartS)
				}
			}
			if latestS > soonS && h.Verdict(&logpb.BeginRun{Period: &logpb.Period{Schedule: schedule, StartS: soonS}}) == core.KeySuperseded {
				all = append(all, BlockedJob{job.Scope, schedule, latestS * int64(time.Second)})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b BlockedJob) int { return cmp.Compare(a.Scope, b.Scope) })
	return all
}

// RecordedSchedule returns the name under which a schedule last ran, or else under which a caller first waited for it. That
// can be another name for which [SameSchedule] holds.
func (h JobHistory) RecordedSchedule(schedule string) string {
	recorded := schedule
	for _, k := range slices.Backward(h.keys.Job.GetKeys()) {
		if SameSchedule(k.Period.GetSchedule(), schedule) {
			if recorded = k.Period.GetSchedule(); tables.HasResult(k) {
				break
			}
		}
	}
	return recorded
}

func (h JobHistory) hung(schedule string, wallNs int64) *JobProblem {
	run := h.Running()
	if run == nil || run.Period.GetSchedule() != schedule {
		return nil
	}
	took, limit := wallNs-run.StartedNs, cmp.Or(h.keys.Job.PeriodNs, int64(longRun))
	if run.MaxRunNs > 0 {
		took, limit = took-int64(stopTime), run.MaxRunNs
	}
	if took <= limit {
		return nil
	}
	return &JobProblem{Kind: core.JobHung, Key: run.Key, SinceWall: run.StartedNs}
}

func (h JobHistory) failed(schedule string, wallNs int64) *JobProblem {
	k := h.keys.NewestKey(schedule, tables.HasResult)
	if r := k.GetResult(); r != logpb.Run_RESULT_FAILED && r != logpb.Run_RESULT_INTERRUPTED {
		return nil
	}
	p := &JobProblem{Kind: ResultName(k.Result), Key: k.Key, SinceWall: k.WallS * int64(time.Second)}
	if schedule == "" && wallNs-p.SinceWall > int64(failureShown) {
		return nil
	}
	if run := tables.MonitoredRun(h.keys.Job); run != nil && tables.IsKey(k, run.Key, run.Period) {
		p.Error = run.Error
	}
	return p
}

// overdue judges one schedule.
func (h JobHistory) overdue(schedule string, wallNs int64, shift ClockShift) *JobProblem {
	limits := h.keys.NewestKey(schedule, func(k *logpb.JobKey) bool { return k.PeriodNs > 0 || k.OverdueAfterNs > 0 })
	p, period, allowed := &JobProblem{Kind: core.JobOverdue}, limits.GetPeriodNs(), limits.GetOverdueAfterNs()
	success := h.keys.NewestKey(schedule, tables.KeySucceeded)
	if success != nil {
		p.Key, p.SinceWall = success.Key, (success.WallS+1)*int64(time.Second)
	} else if run := tables.LastSuccess(h.keys.Job); run != nil && schedule == "" && len(h.keys.Job.Keys) == 0 { // it last ran under protocol 4
		p.Key, p.SinceWall, period = run.Key, run.StartedNs+run.DurationNs, h.keys.Job.PeriodNs
	} else {
		p.SinceWall = h.earliestRun(schedule, wallNs)
	}
	// Named keys are expected only as long as the job's runs say so.
	if schedule == "" && (h.keys.Job.GetPeriodNs() == 0 && h.keys.Job.GetOverdueAfterNs() == 0 || h.keys.Job.LastRun.GetPeriod() != nil) {
		return nil
	}
	e := expectation{period: period, allowed: allowed, start: cmp.Or(success.GetPeriod().GetStartS()*int64(time.Second), p.SinceWall), since: p.SinceWall}
	late := func(age int64) bool {
		return allowed > 0 && age > allowed || allowed == 0 && period > 0 && age/3*2 > period
	}
	if age := wallNs - p.SinceWall; late(age) && late(age-shift.delay(schedule, e)) {
		return p
	}
	return nil
}

// earliestRun returns the earliest time at which a schedule is known to have had a run, or else wallNs. A key keeps only
// the time of its latest change.
func (h JobHistory) earliestRun(schedule string, wallNs int64) int64 {
	for _, k := range h.keys.Job.GetKeys() {
		if k.Period.GetSchedule() == schedule && tables.HasBegun(k) {
			wallNs = min(wallNs, (k.WallS+1)*int64(time.Second))
		}
	}
	return wallNs
}
