package registry

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// RetiredSince reports whether the kept records show that a scope was retired, with its job, after a revision.
func (g *Registry) RetiredSince(scope string, revision uint64) bool {
	for _, r := range slices.Backward(g.m.State.History) {
		if r.Revision <= revision {
			break
		}
		if r.Scope == scope && core.EventKind(r.Kind) == core.EventScopeRetired && r.Reason == core.ReasonScopeRetired {
			return true
		}
	}
	return false
}

// ResultName returns the name that the API uses for the result of a run.
func ResultName(r logpb.Run_Result) string { return tables.ResultName(r) }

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
	// OverdueAfter is how long the job may go without a success, if its latest run set a limit.
	OverdueAfter time.Duration
	// MonitoredRun is the latest run that was not reported as unstarted, or the first run if all were.
	MonitoredRun *logpb.Run
}

// LastResult returns the result of the latest run, such as [core.RunSucceeded].
func (j JobStatus) LastResult() string { return ResultName(j.LastRun.GetResult()) }

func jobStatus(job *logpb.Job) JobStatus {
	completed := slices.Clip(job.Completed)
	for _, k := range job.Keys {
		if tables.KeySucceeded(k) {
			completed = append(completed, k.Key)
		}
	}
	return JobStatus{
		Scope: job.Scope, Period: time.Duration(job.PeriodNs), LastRun: job.LastRun, LastSuccess: tables.LastSuccess(job), MonitoredRun: tables.MonitoredRun(job),
		Completed: completed, Recurring: tables.IsRecurring(job), Forgotten: job.Forgotten, OverdueAfter: time.Duration(job.OverdueAfterNs),
	}
}

// Job describes the job of one scope. It returns false if the registry has no history for that scope.
func (g *Registry) Job(scope string) (JobStatus, bool) {
	job := g.m.Jobs.Get(scope)
	if job == nil {
		return JobStatus{}, false
	}
	return jobStatus(job), true
}

// JobListing holds the jobs of one revision. Later entries do not change it.
type JobListing struct {
	jobs     []*logpb.Job
	ownDates bool               // a period supersedes others only for the copies whose clocks have reached it
	shift    ClockShift         // may be nil
	byID     *order[*logpb.Job] // nil until it is sorted
}

// ListJobs returns all jobs. It copies only a list of pointers.
func (g *Registry) ListJobs() *JobListing {
	return &JobListing{jobs: slices.Clone(g.m.State.Jobs), ownDates: g.m.JobHistoryAt("", 0).ReachedS != 0}
}

// Len returns the number of jobs.
func (l *JobListing) Len() int { return len(l.jobs) }

// Sort is like [Listing.Sort].
func (l *JobListing) Sort(earlier *JobListing) {
	l.byID = newOrder(l.jobs, (*logpb.Job).GetScope, cmp.Or(earlier, &JobListing{}).byID)
}

// Scopes returns the sorted scopes of the first n jobs that follow after.
func (l *JobListing) Scopes(after string, n int) []string {
	if l.byID == nil {
		l.Sort(nil)
	}
	return l.byID.firstIDs(after, n, func(*logpb.Job) bool { return true })
}

// ByHealth separates the jobs that have a problem at wallNs, a time in Unix nanoseconds, from the others.
func (l *JobListing) ByHealth(wallNs int64) (troubled, others *JobListing) {
	troubled, others = &JobListing{ownDates: l.ownDates, shift: l.shift}, &JobListing{ownDates: l.ownDates, shift: l.shift}
	for _, job := range l.jobs {
		into := others
		if len((JobHistory{tables.HistoryOf(job)}).Problems(wallNs, l.shift)) > 0 {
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
	slices.SortFunc(ran, tables.NewestFirst)
	for _, job := range ran {
		if tables.IsRecurring(job) && len(chosen) < n {
			chosen = append(chosen, jobStatus(job))
		}
	}
	for _, job := range slices.Backward(ran) {
		if !tables.IsRecurring(job) && len(chosen) < n {
			chosen = append(chosen, jobStatus(job))
		}
	}
	return chosen
}

func validateBeginRun(b *logpb.BeginRun) error {
	if b.PeriodNs != 0 {
		if err := core.CheckJobPeriod("period", time.Duration(b.PeriodNs)); err != nil {
			return err
		}
	}
	if b.OverdueAfterNs != 0 {
		if err := core.CheckJobPeriod("overdueAfter", time.Duration(b.OverdueAfterNs)); err != nil {
			return err
		}
	}
	if b.MaxRunNs < 0 {
		return core.Invalid("maxRunTime", "is %v, and must not be negative", time.Duration(b.MaxRunNs))
	}
	return cmp.Or(needSession(b.Session), core.ParseScopeID(b.Scope), core.CheckRunKey("key", b.Key), validatePeriod(b.Period))
}

func validatePeriod(p *logpb.Period) error {
	if p != nil && p.Schedule == "" {
		return core.Invalid("schedule", "is empty; name the series of periods, for example 24h")
	}
	return core.CheckText("schedule", p.GetSchedule(), core.MaxSchedule)
}

func validateAnnouncePeriod(a *logpb.AnnouncePeriod) error {
	if a.Period == nil {
		return core.Invalid("period", "is missing; only the key of a period can be announced")
	}
	return cmp.Or(core.ParseScopeID(a.Scope), core.CheckRunKey("key", a.Key), validatePeriod(a.Period))
}

func validateEditJob(e *logpb.EditJob) error {
	err := cmp.Or(core.ParseScopeID(e.Scope), validatePeriod(e.Period))
	if forgetsSchedule := e.Key == "" && e.Period != nil && !e.Complete; forgetsSchedule {
		return err
	}
	return cmp.Or(err, core.CheckRunKey("key", e.Key))
}

func validateOutcomes(finished []*logpb.RunOutcome) error {
	if len(finished) > core.MaxResigns {
		return core.Invalid("finished", "has %d entries, at most %d are allowed", len(finished), core.MaxResigns)
	}
	for _, o := range finished {
		if o.Succeeded && o.Unstarted {
			return core.Invalid("finished", "the run of scope %q has both succeeded and unstarted; set only one", o.Scope)
		}
		if o.Succeeded && o.Error != "" {
			return core.Invalid("finished", "the run of scope %q has both succeeded and error; set only one", o.Scope)
		}
		if err := cmp.Or(core.ParseScopeID(o.Scope), core.CheckText("error", o.Error, core.MaxRunError)); err != nil {
			return err
		}
	}
	return nil
}
