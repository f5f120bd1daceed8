package registry

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

const (
	// stopTime is how long a run may take to stop after its longest run time, before it counts as hung.
	stopTime = time.Minute
	// longRun is when a run with neither a limit nor a period counts as hung.
	longRun = 24 * time.Hour
	// failureShown is how long the failure of a named key is a problem. Nothing may ever run that job again.
	failureShown = 24 * time.Hour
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
		all = append(all, JobHistory{job: job}.Problems(wallNs)...)
	}
	slices.SortStableFunc(all, func(a, b JobProblem) int { return cmp.Compare(a.Scope, b.Scope) })
	return all
}

// Problems returns the problems of the job at a wall time in Unix nanoseconds: at most one for its named keys, and one
// for each schedule.
func (h JobHistory) Problems(wallNs int64) (all []JobProblem) {
	for _, schedule := range append([]string{""}, h.schedules()...) {
		p := cmp.Or(h.hung(schedule, wallNs), h.failed(schedule, wallNs), h.overdue(schedule, wallNs))
		if p != nil && (p.Kind == core.JobHung || h.RecordedSchedule(schedule) == schedule) {
			p.Scope, p.Schedule = h.job.Scope, schedule
			all = append(all, *p)
		}
	}
	return all
}

// RecordedSchedule returns the name under which a schedule last ran, or else under which a caller first waited for it. That
// can be another name for which [SameSchedule] holds.
func (h JobHistory) RecordedSchedule(schedule string) string {
	recorded := schedule
	for _, k := range slices.Backward(h.job.GetKeys()) {
		if SameSchedule(k.Period.GetSchedule(), schedule) {
			if recorded = k.Period.GetSchedule(); hasResult(k) {
				break
			}
		}
	}
	return recorded
}

func hasResult(k *logpb.JobKey) bool { return k.Result != logpb.Run_RESULT_UNSPECIFIED }

func (h JobHistory) hung(schedule string, wallNs int64) *JobProblem {
	run := h.Running()
	if run == nil || run.Period.GetSchedule() != schedule {
		return nil
	}
	took, limit := wallNs-run.StartedNs, cmp.Or(h.job.PeriodNs, int64(longRun))
	if run.MaxRunNs > 0 {
		took, limit = took-int64(stopTime), run.MaxRunNs
	}
	if took <= limit {
		return nil
	}
	return &JobProblem{Kind: core.JobHung, Key: run.Key, SinceWall: run.StartedNs}
}

func (h JobHistory) failed(schedule string, wallNs int64) *JobProblem {
	k := h.newest(schedule, hasResult)
	if r := k.GetResult(); r != logpb.Run_RESULT_FAILED && r != logpb.Run_RESULT_INTERRUPTED {
		return nil
	}
	p := &JobProblem{Kind: ResultName(k.Result), Key: k.Key, SinceWall: k.WallS * int64(time.Second)}
	if schedule == "" && wallNs-p.SinceWall > int64(failureShown) {
		return nil
	}
	if run := monitoredRun(h.job); run != nil && isKey(k, run.Key, run.Period) {
		p.Error = run.Error
	}
	return p
}

// overdue follows the alert LeadershipJobMissed, for one schedule.
func (h JobHistory) overdue(schedule string, wallNs int64) *JobProblem {
	limits := h.newest(schedule, func(k *logpb.JobKey) bool { return k.PeriodNs > 0 || k.OverdueAfterNs > 0 })
	p, period, allowed := &JobProblem{Kind: core.JobOverdue}, limits.GetPeriodNs(), limits.GetOverdueAfterNs()
	if k := h.newest(schedule, succeeded); k != nil {
		p.Key, p.SinceWall = k.Key, (k.WallS+1)*int64(time.Second)
	} else if run := lastSuccess(h.job); run != nil && schedule == "" && len(h.job.Keys) == 0 { // it last ran under protocol 4
		p.Key, p.SinceWall, period = run.Key, run.StartedNs+run.DurationNs, h.job.PeriodNs
	} else {
		p.SinceWall = h.earliestRun(schedule, wallNs)
	}
	// Named keys are expected only as long as the job's runs say so.
	if schedule == "" && (h.job.GetPeriodNs() == 0 && h.job.GetOverdueAfterNs() == 0 || h.job.LastRun.GetPeriod() != nil) {
		return nil
	}
	if age := wallNs - p.SinceWall; allowed > 0 && age > allowed || allowed == 0 && period > 0 && age/3*2 > period {
		return p
	}
	return nil
}

// earliestRun returns the earliest time at which a schedule is known to have had a run, or else wallNs. A key keeps only
// the time of its latest change.
func (h JobHistory) earliestRun(schedule string, wallNs int64) int64 {
	for _, k := range h.job.GetKeys() {
		if k.Period.GetSchedule() == schedule && hasBegun(k) {
			wallNs = min(wallNs, (k.WallS+1)*int64(time.Second))
		}
	}
	return wallNs
}

// newest returns the key of a schedule that changed last among those that wanted accepts, or nil.
func (h JobHistory) newest(schedule string, wanted func(*logpb.JobKey) bool) *logpb.JobKey {
	for _, k := range slices.Backward(h.job.GetKeys()) {
		if k.Period.GetSchedule() == schedule && wanted(k) {
			return k
		}
	}
	return nil
}
