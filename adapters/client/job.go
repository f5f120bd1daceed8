package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/omnirelay/leadership/core"
)

// The errors of [Client.RunJob], [Client.Once] and [Client.OncePer].
var (
	// ErrNotRecorded means that the function succeeded, but the cluster did not confirm that. The key may run again.
	ErrNotRecorded = errors.New("the work succeeded, but the registry has not confirmed its record, so it may run again")
	// ErrSuperseded means that the function was not called, because a later period of the job is waiting or has begun.
	ErrSuperseded = errors.New("a later period of the job is waiting or has begun")
	// ErrNoAttemptsLeft means that the function was not called, because [Job.Attempts] runs of the key have ended without
	// a success.
	ErrNoAttemptsLeft = errors.New("the key has used all of its attempts without a success")
	// ErrHistoryLost means that the function was not called, because the key may have succeeded: the cluster forgot keys of
	// the job while this caller could not ask about them.
	ErrHistoryLost = errors.New("the job's history was shortened during the wait, so the key may have succeeded; check that before you start it again")
	// ErrRunTooLong is the cause with which the function's context ends after [Job.MaxRunTime].
	ErrRunTooLong = errors.New("the run exceeded its longest run time")
)

// Job describes one piece of work for [Client.RunJob]. Set either Key or Period.
type Job struct {
	// Scope must have an ID. Only one run of a scope is in progress at a time, whatever its key or period.
	Scope Scope
	// Key names the piece of work, such as a version.
	Key string
	// Period derives the key from this machine's clock: it is the start of the current period in RFC 3339 format. A call in
	// the last twentieth of a period, and at most 5 s before its end, waits for the next period and counts for that.
	Period Period
	// Attempts limits how many runs of the key may begin, among all callers. With 1 the key runs at most once, and 0 means no
	// limit.
	Attempts int
	// MaxRunTime ends the function's context with [ErrRunTooLong]. 0 means no limit. The scope is released if the
	// function has not returned 30 s later, or after [Options.Grace].
	MaxRunTime time.Duration
	// OverdueAfter is how long the job may go without a success before the cluster reports it as overdue. It is at least a
	// second, and 0 means one and a half periods.
	OverdueAfter time.Duration
	// FailAtLimit returns a refusal at a limit on sessions. Without it the call waits for room, even with [Scope.NoWait].
	FailAtLimit bool
	// CalledAt selects the period instead of the time of the call. Set it to the start of a program that a timer has started, so that
	// a slow start does not move the run into the next period. It has no effect on a named key.
	CalledAt time.Time
	// ExpectedWait is how long the caller is going to wait for the run, if [Client.WaitAtMost] limits that instead of a deadline of
	// the context. In direct mode, a caller that will not wait long gets a short lease. It does not end the call.
	ExpectedWait time.Duration
}

func (j Job) check() error {
	switch {
	case j.Scope.ID == "":
		return errors.New("scope: a job needs one scope; set its ID")
	case j.Attempts < 0 || j.Attempts > math.MaxInt32:
		return fmt.Errorf("attempts: %d is out of range; use a limit from 1 to %d", j.Attempts, math.MaxInt32)
	case j.MaxRunTime < 0:
		return fmt.Errorf("the longest run time is %v; use a positive duration, or 0 for no limit", j.MaxRunTime)
	case j.ExpectedWait < 0:
		return fmt.Errorf("the expected wait is %v; use a positive duration, or 0 for no limit", j.ExpectedWait)
	case j.OverdueAfter != 0 && j.OverdueAfter < core.MinJobPeriod:
		return core.CheckJobPeriod("overdueAfter", j.OverdueAfter)
	case j.Key != "" && j.Period != Period{}:
		return errors.New("both a key and a period are set; use one of them")
	}
	_, err := j.Scope.selector()
	if j.Period == (Period{}) {
		return cmp.Or(err, core.CheckRunKey("key", j.Key))
	}
	return cmp.Or(err, j.Period.check())
}

// JobRun tells the function of a job which work it is to do.
type JobRun struct {
	// Key is [Job.Key], or the key that was derived from the period.
	Key string
	// PeriodStart is when the period began, in its time zone. It is zero for a named key. Use it instead of the current time,
	// because a run that had to wait may begin in a later period.
	PeriodStart time.Time
	// Attempt counts the runs of the key that have begun, including this one.
	Attempt int
	// MayRepeat is true if the cluster has forgotten old keys of this job to make room, and does not know this named key.
	// The key may then have succeeded long ago.
	MayRepeat bool
}

// JobRunOf returns the run that [Client.RunJob], [Client.Once] or [Client.OncePer] made ctx for. It returns false for any
// other context.
func JobRunOf(ctx context.Context) (JobRun, bool) {
	l, ok := ctx.Value(leaseKey{}).(*leaseContext)
	if !ok || l.job == nil {
		return JobRun{}, false
	}
	return *l.job, true
}

// RunJob runs f to success once per key, among all processes that call it for the scope. It waits until this process
// leads the scope, calls f unless the key must not run, and records the result in the log entry that releases the scope.
// It stops waiting as soon as the key must not run.
//
//   - If the key was completed before or meanwhile, RunJob returns false and nil.
//   - If f was called, RunJob returns true and the error of f. After an error, a process that is waiting or
//     comes later runs the key under a higher fencing token. One call never calls f twice.
//   - If f returned nil after it was told to stop, the run has failed, because f may have stopped early. RunJob returns true
//     and an error that wraps the cause. That does not apply if f has called [MarkFinished], or if it cannot have noticed
//     the stop: it has neither used its context nor asked whether it leads, and ctx has not ended.
//   - If f succeeded and the cluster did not confirm that within a minute, or within the TTL if that is longer, RunJob
//     returns true and [ErrNotRecorded].
//   - Otherwise it returns false and the cause of ctx, a refusal, [ErrSuperseded], [ErrNoAttemptsLeft], [ErrHistoryLost],
//     [ErrBusy] or [ErrClosed].
//
// The context of f is the same as in [Client.Run], and [JobRunOf] reads the key from it. Rebalancing and priorities never
// end it. If the process dies after the work and before the record, the work runs again. The cluster remembers the latest
// [core.MaxJobKeys] keys of a scope.
//
// Concurrent calls on one client for the same scope take turns, by priority and then by order of arrival. Once ctx has ended,
// RunJob returns within 0.2 s, unless f is running or its success is being recorded.
func (c *Client) RunJob(ctx context.Context, j Job, f func(ctx context.Context, t Token) error) (ran bool, err error) {
	return c.jobs.run(ctx, "RunJob", j, f)
}

// Once is [Client.RunJob] for a named key, such as a date or a version, without limits.
func (c *Client) Once(ctx context.Context, scope Scope, key string, f func(ctx context.Context, t Token) error) (ran bool, err error) {
	return c.jobs.run(ctx, "Once", Job{Scope: scope, Key: key}, f)
}

// OncePer is [Client.RunJob] for periods of a fixed length in UTC, without limits. The period is a [Period.Duration], and
// its key is [PeriodKey].
func (c *Client) OncePer(ctx context.Context, scope Scope, period time.Duration, f func(ctx context.Context, t Token) error) (ran bool, err error) {
	if err := core.CheckJobPeriod("period", period); err != nil {
		return false, fmt.Errorf("client: Once: %w", err)
	}
	return c.jobs.run(ctx, "Once", Job{Scope: scope, Period: Period{Duration: period}}, f)
}
