package client

import (
	"context"
	"fmt"
)

// MarkFinished says that the work of a job is complete, so that a nil result completes the key even if the function was told to
// stop. Call it with the context from [Client.RunJob], before the function returns. It has no effect outside a job.
func MarkFinished(ctx context.Context) {
	if l, ok := ctx.Value(leaseKey{}).(*leaseContext); ok {
		l.finished.Store(true)
	}
}

// verdict returns the result of a call whose function has just returned nil.
func (j *jobCall) verdict(l *leaseContext) error {
	if j.Scope.AsLock {
		return lostLock(l)
	}
	// The function may watch its caller's context, which ends before its own.
	cause := context.Cause(j.caller)
	if cause == nil && l.informed.Load() {
		cause = context.Cause(l)
	}
	if cause == nil || l.finished.Load() {
		return nil
	}
	return fmt.Errorf("the run was told to stop, so its key is not completed (call MarkFinished if the work is done): %w", cause)
}

// lostLock returns an error if the lease of a lock has not lasted until now.
func lostLock(l *leaseContext) error {
	cause := ErrLeaseLapsed
	switch {
	case l.Err() != nil && l.endedByLapse():
	case Leading(l) != nil:
		cause = ErrTaken
	case !l.holder.lapsed():
		return nil
	}
	return fmt.Errorf("client: Lock: %s was lost before its function returned, so another process may have entered: %w: %w", l.token.Scope, cause, ErrNotLeading)
}
