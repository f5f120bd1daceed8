package registry

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// JobStatus describes the history of one job. Its fields must not be modified.
type JobStatus struct {
	Scope       string
	Period      time.Duration // 0 if it is not known
	LastRun     *logpb.Run    // nil if no run has begun
	LastSuccess *logpb.Run    // nil if there is none
	Completed   []string      // the keys that are known to have succeeded, oldest first
	// Recurring means that the job has a period, or has begun a run after an earlier success.
	Recurring bool
	// Forgotten counts the keys that were forgotten to make room.
	Forgotten uint64
	// OverdueAfter is how long the job may go without a success, if its latest run said so.
	OverdueAfter time.Duration
	// MonitoredRun is the latest run that was not reported as unstarted, or the first run if all were.
	MonitoredRun *logpb.Run
}

// LastResult returns the result of the latest run, such as [core.RunSucceeded].
func (j JobStatus) LastResult() string { return ResultName(j.LastRun.GetResult()) }

// ResultName returns the name that the API uses for the result of a run.
func ResultName(r logpb.Run_Result) string {
	switch r {
	case logpb.Run_RESULT_UNSPECIFIED:
		return core.RunWaiting
	case logpb.Run_RESULT_RUNNING:
		return core.RunRunning
	case logpb.Run_RESULT_SUCCEEDED:
		return core.RunSucceeded
	case logpb.Run_RESULT_FAILED:
		return core.RunFailed
	}
	return core.RunInterrupted
}

func jobStatus(job *logpb.Job) JobStatus {
	completed := slices.Clip(job.Completed)
	for _, k := range job.Keys {
		if succeeded(k) {
			completed = append(completed, k.Key)
		}
	}
	return JobStatus{
		Scope: job.Scope, Period: time.Duration(job.PeriodNs), LastRun: job.LastRun, LastSuccess: lastSuccess(job), MonitoredRun: monitoredRun(job),
		Completed: completed, Recurring: recurring(job), Forgotten: job.Forgotten, OverdueAfter: time.Duration(job.OverdueAfterNs),
	}
}

// Job describes the job of one scope. It returns false if the registry has no history for that scope.
func (g *Registry) Job(scope string) (JobStatus, bool) {
	job := g.jobs.get(scope)
	if job == nil {
		return JobStatus{}, false
	}
	return jobStatus(job), true
}

// JobListing holds the jobs of one revision. Later entries do not change it.
type JobListing struct{ jobs []*logpb.Job }

// ListJobs returns all jobs. It copies only a list of pointers.
func (g *Registry) ListJobs() *JobListing { return &JobListing{slices.Clone(g.state.Jobs)} }

// Len returns the number of jobs.
func (l *JobListing) Len() int { return len(l.jobs) }

// Scopes returns the sorted scopes of the first n jobs that follow after.
func (l *JobListing) Scopes(after string, n int) []string {
	ids := firstIDs{after: after, n: n}
	for _, job := range l.jobs {
		ids.add(job.Scope)
	}
	return ids.sorted()
}

// ByHealth separates the jobs that have a problem at wallNs, a time in Unix nanoseconds, from the others.
func (l *JobListing) ByHealth(wallNs int64) (troubled, others *JobListing) {
	troubled, others = &JobListing{}, &JobListing{}
	for _, job := range l.jobs {
		into := others
		if len(JobHistory{job: job}.Problems(wallNs)) > 0 {
			into = troubled
		}
		into.jobs = append(into.jobs, job)
	}
	return troubled, others
}

// Steadiest returns n jobs that have run, chosen so that the choice changes little while one-off jobs come and go:
// the recurring jobs that ran last, and then the oldest of the others.
func (l *JobListing) Steadiest(n int) (chosen []JobStatus) {
	ran := slices.DeleteFunc(slices.Clone(l.jobs), func(job *logpb.Job) bool { return job.LastRun == nil })
	slices.SortFunc(ran, newestFirst)
	for _, job := range ran {
		if recurring(job) && len(chosen) < n {
			chosen = append(chosen, jobStatus(job))
		}
	}
	for _, job := range slices.Backward(ran) {
		if !recurring(job) && len(chosen) < n {
			chosen = append(chosen, jobStatus(job))
		}
	}
	return chosen
}
