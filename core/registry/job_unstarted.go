package registry

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core/logpb"
)

// A caller that is cancelled after its run has begun reports the run as unstarted. That returns its attempt. From protocol 9 on, it
// also leaves the job's problems and metrics as they were before the run.

// keepReplaced notes what a new run is about to replace in a job, which must be the caller's own copy.
func keepReplaced(job *logpb.Job, run *logpb.Run) {
	job.EarlierRun, job.EarlierKey = monitoredRun(job), JobHistory{job: job}.find(run.Key, run.Period)
	if job.EarlierRun.GetResult() == logpb.Run_RESULT_SUCCEEDED {
		job.EarlierRun = nil
	}
}

// monitoredRun returns [JobStatus.MonitoredRun].
func monitoredRun(job *logpb.Job) *logpb.Run {
	if job.LastRun.GetUnstarted() {
		return cmp.Or(job.EarlierRun, job.EarlierSuccess, job.LastRun)
	}
	return job.LastRun
}

// returnAttempt stops counting a job's last run, which has just failed without having started. had is the job before that result.
func (g *Registry) returnAttempt(had *logpb.Job) {
	job, quiet := shallowClone(g.jobs.get(had.Scope)), g.follows(quietUnstartedRuns)
	if quiet {
		job.LastRun, job.EarlierRun = shallowClone(job.LastRun), had.EarlierRun
		job.LastRun.Unstarted = true
	}
	switch key := (JobHistory{job: job}).find(job.LastRun.Key, job.LastRun.Period); {
	case key.GetAttempts() == 0 || succeeded(key):
		g.jobs.put(job)
	case hasBegun(had.EarlierKey) && had.EarlierKey.Attempts == key.Attempts-1: // otherwise an operator has forgotten it
		g.restoreKey(job, had.EarlierKey)
	default:
		next := keyOfLastRun(job, key.Attempts-1)
		if quiet && next.Attempts == 0 {
			other := JobHistory{job: job}.newest(key.Period.GetSchedule(), func(k *logpb.JobKey) bool { return k != key && hasBegun(k) })
			next.Result, next.FirstUnstarted = logpb.Run_RESULT_UNSPECIFIED, other == nil
		}
		g.putKey(job, next)
	}
}

// restoreKey is like putKey, but k keeps its time and its place.
func (g *Registry) restoreKey(job *logpb.Job, k *logpb.JobKey) {
	job.Keys = append(without(job.Keys, func(old *logpb.JobKey) bool { return isKey(old, k.Key, k.Period) }), k)
	slices.SortStableFunc(job.Keys, func(a, b *logpb.JobKey) int { return cmp.Compare(a.Revision, b.Revision) })
	g.jobs.put(job)
	g.history.shareWith(g.jobs.bytes)
}

// hasBegun reports whether a key, which may be nil, shows that its schedule has had a run.
func hasBegun(k *logpb.JobKey) bool { return k != nil && (hasResult(k) || k.FirstUnstarted) }
