// Package jobcall passes the details of a job's call between omnirelay run and the SDK.
package jobcall

import (
	"context"
	"time"
)

type timeoutKey struct{}

// WithTimeout tells a job how long its caller is going to wait for the run. Unlike a deadline, it does not limit the work.
func WithTimeout(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, timeoutKey{}, d)
}

// Timeout returns the value of [WithTimeout], or else the time until the deadline of ctx.
func Timeout(ctx context.Context) (d time.Duration, limited bool) {
	if d, limited = ctx.Value(timeoutKey{}).(time.Duration); limited {
		return d, true
	}
	deadline, limited := ctx.Deadline()
	return time.Until(deadline), limited
}

type spentKey struct{}

// WithSpent tells the supervisor how much of the time of [WithTimeout] has passed before its call. It may be more than all of it.
func WithSpent(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, spentKey{}, d)
}

// Spent returns the value of [WithSpent], or 0.
func Spent(ctx context.Context) time.Duration {
	d, _ := ctx.Value(spentKey{}).(time.Duration)
	return d
}

type stoppedKey struct{}

// OnStopped asks the supervisor to call f if a run fails only because its command was asked to stop. Its result is
// then the exit code 0 without an error, as for a success.
func OnStopped(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, stoppedKey{}, f)
}

// Stopped calls the function of [OnStopped], if there is one.
func Stopped(ctx context.Context) {
	if f, ok := ctx.Value(stoppedKey{}).(func()); ok {
		f()
	}
}

// NotRun is the error of a call whose key must not run.
type NotRun struct {
	Scope, Key string
	Why        error
}

// Error names the key and the reason.
func (e *NotRun) Error() string { return e.Key + " of " + e.Scope + " was not run: " + e.Why.Error() }

// Unwrap returns the reason.
func (e *NotRun) Unwrap() error { return e.Why }

// Unstarted is the result of a job's function that has not started its command, so that the run uses no attempt. The call returns Why.
type Unstarted struct{ Why error }

// Error returns the text of the reason.
func (e Unstarted) Error() string { return e.Why.Error() }

type exitKey struct{}

// BeforeExit tells the supervisor that the process exits after the call.
func BeforeExit(ctx context.Context) context.Context { return context.WithValue(ctx, exitKey{}, true) }

// IsBeforeExit reports whether ctx comes from [BeforeExit].
func IsBeforeExit(ctx context.Context) bool { return ctx.Value(exitKey{}) != nil }

// LastFailure is the result of a job's function whose process is about to exit. Nobody could release a long lease after that, so
// the call waits for the record, as it does after a success.
type LastFailure struct{ Why error }

// Error returns the text of the reason.
func (e LastFailure) Error() string { return e.Why.Error() }

type hurryKey struct{}

// OnHurry allows the supervisor to return without the registry's answer after a signal to stop, unless a success is being
// recorded. It then calls f.
func OnHurry(ctx context.Context, f func()) context.Context {
	return context.WithValue(ctx, hurryKey{}, f)
}

// Hurry calls the function of [OnHurry], and reports whether there is one.
func Hurry(ctx context.Context) bool {
	f, ok := ctx.Value(hurryKey{}).(func())
	if ok {
		f()
	}
	return ok
}
