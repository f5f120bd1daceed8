package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// Lock waits until this process leads the scope, calls f once, releases the scope, and returns the error of f. The scope must
// have an ID. Calls of Lock and [Client.RunJob] on one client take turns for a scope, so f must not lock the same scope again.
//
// The context of f is the same as in [Client.Run]: it ends before the lease does, and for a handover. The function must then stop,
// and should return an error. Rebalancing and priorities never end it. Lock records nothing about the work; use [Client.Once] for work that
// must not repeat. If this process dies inside f, an undeclared scope alerts for an hour, and after that only while somebody
// waits for it.
//
// If f returns nil after the lease has lapsed or was taken away, Lock returns an error that wraps [ErrNotLeading], and
// [ErrLeaseLapsed] or [ErrTaken], because another process may have entered. A handover that was only requested is no error.
//
// If f was not called, Lock returns the cause of ctx, a refusal, or [ErrClosed]. With [Scope.NoWait] it returns [ErrBusy] instead of
// waiting for another holder or the end of a cordon, and a refusal instead of waiting at a limit on sessions.
//
// Once ctx has ended and f is not running, Lock returns within 0.2 s. The client then completes the release by itself.
func (c *Client) Lock(ctx context.Context, scope Scope, f func(ctx context.Context, t Token) error) error {
	return c.jobs.lock(ctx, scope, f)
}

func (js *jobs) lock(ctx context.Context, scope Scope, f func(ctx context.Context, t Token) error) error {
	if scope.ID == "" {
		return errors.New("client: Lock: scope: a lock needs one scope; set its ID")
	}
	scope.AsLock = true
	j := js.newCall(ctx, Job{Scope: scope, FailAtLimit: scope.NoWait}, f)
	_, invalid := scope.selector()
	err := cmp.Or(context.Cause(ctx), invalid)
	if err == nil {
		err = j.call(ctx)
	}
	if j.fence == 0 {
		return fmt.Errorf("client: Lock: %w", err)
	}
	return j.result
}
