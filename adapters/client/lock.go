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
// and should return an error. Lock records nothing about the work; use [Client.Once] for work that must not repeat.
//
// If f was not called, Lock returns the cause of ctx, a refusal, or [ErrClosed]. With [Scope.NoWait] it returns [ErrBusy] instead of
// waiting for another holder, and a refusal instead of waiting at a limit on sessions.
func (c *Client) Lock(ctx context.Context, scope Scope, f func(ctx context.Context, t Token) error) error {
	var result error
	called := false
	r := c.newRun(ctx, nil)
	defer r.cancel(nil)
	r.lock, r.f = true, func(ctx context.Context, t Token) error {
		defer r.cancel(ErrReturned)
		called, result = true, errAborted
		result = f(ctx, t)
		return result
	}
	if err := r.holdOnce(scope); !called {
		return fmt.Errorf("client: Lock: %w", cmp.Or(err, context.Cause(ctx)))
	}
	return result
}

// holdOnce returns when the run has ended and the registry has confirmed the release, so that another process finds the scope free.
func (r *run) holdOnce(scope Scope) error {
	if scope.ID == "" {
		return errors.New("scope: a lock needs one scope; set its ID")
	}
	turn := &jobCall{Job: Job{Scope: scope}, client: r.client, state: jobCampaigning, over: make(chan struct{})}
	if err := context.Cause(r.ctx); err != nil {
		return err
	}
	if err := turn.queue(r.ctx); err != nil {
		return err
	}
	defer turn.leaveTurn()
	if err := r.begin([]Scope{scope}); err != nil {
		return err
	}
	err := r.wait()
	r.forget()
	r.awaitResignation(scope.ID)
	return err
}

// failAtLimit ends the locks and jobs that must not wait for room for a session. mu is held.
func (c *Client) failAtLimit(err error) {
	for _, r := range c.runs {
		if r.lock && len(r.impatient) > 0 || r.job != nil && r.job.FailAtLimit && r.job.state == jobCampaigning {
			r.fail(err)
		}
	}
}
