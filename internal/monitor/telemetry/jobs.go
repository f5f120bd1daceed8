package telemetry

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/health"
)

// jobs adds the series of at most limit jobs.
func (r *reading) jobs(all *registry.JobListing, limit int) {
	lastRun := r.seconds("job_last_run_timestamp_seconds", "When the job's latest run began, in Unix time. The setting metrics.leaderSeries limits the number of jobs with series.")
	lastSuccess := r.seconds("job_last_success_timestamp_seconds", "When the job's latest successful run ended, in Unix time, or 0 if no run has succeeded.")
	duration := r.seconds("job_last_run_duration_seconds", "How long the job's latest run took. Absent while it is running.")
	period := r.seconds("job_period_seconds", "How often the job is meant to run. Absent if its latest run named no period.")
	overdueAfter := r.seconds("job_overdue_after_seconds", "How long the job may go without a success. Absent if its latest run did not say.")
	result := r.family("job_last_run_result", "1 for the result of the job's latest run: running, succeeded, failed or interrupted.", "scope", "result")
	troubled, others := all.WithClocks(health.ClockShift).ByHealth(time.Now().UnixNano())
	shown := troubled.Steadiest(limit)
	r.one("omitted_job_problems", "Jobs that have failed, hang or are overdue, and have no series because of metrics.leaderSeries.", uint64(max(0, troubled.Len()-limit)))
	shown = append(shown, others.Steadiest(limit-len(shown))...)
	for _, job := range shown {
		run := job.MonitoredRun
		lastRun(time.Duration(run.GetStartedNs()), job.Scope)
		lastSuccess(time.Duration(job.LastSuccess.GetStartedNs()+job.LastSuccess.GetDurationNs()), job.Scope)
		if name := registry.ResultName(run.GetResult()); !run.GetUnstarted() {
			if result(1, job.Scope, name); name != core.RunRunning {
				duration(time.Duration(run.GetDurationNs()), job.Scope)
			}
		}
		if job.Period > 0 {
			period(job.Period, job.Scope)
		}
		if job.OverdueAfter > 0 {
			overdueAfter(job.OverdueAfter, job.Scope)
		}
	}
	r.one("job_series_omitted", "Jobs that have no series, because of metrics.leaderSeries. Jobs with problems get series first, and then recurring jobs.", uint64(all.Len()-len(shown)))
}
