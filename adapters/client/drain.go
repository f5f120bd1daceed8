package client

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// RunAndDrain is like [Client.Run], but when ctx ends, the process keeps leading each scope until its successor has returned
// from [Options.Prepare]. The context of f then ends with a [*HandOver]. Use it with a context that SIGTERM ends.
//
// It does not wait for a scope that no other process can take over. The remaining contexts end when the time within has
// passed, when the lease lapses, or at [Client.Close]. If within is 0, it equals Run.
func (c *Client) RunAndDrain(ctx context.Context, scopes []Scope, within time.Duration, f func(ctx context.Context, t Token) error) error {
	if within < 0 {
		return fmt.Errorf("client: RunAndDrain: the time limit is %v, and must not be negative", within)
	}
	if within == 0 || len(scopes) == 0 || ctx.Err() != nil {
		return c.Run(ctx, scopes, f)
	}
	r := c.runner.newRun(context.WithoutCancel(ctx), f)
	defer r.cancel(nil)
	if err := r.begin(scopes); err != nil {
		return fmt.Errorf("client: Run: %w", err)
	}
	defer r.forget()
	select {
	case <-r.ctx.Done():
	case <-ctx.Done():
		r.drain(within)
		r.cancel(context.Cause(ctx))
	}
	if err := r.wait(); err != nil && ctx.Err() == nil {
		return fmt.Errorf("client: Run: %w", err)
	}
	return nil
}

// drain stops campaigning, and waits until every scope is handed over. That includes the answers to the resignations: if the
// end of the session overtook them, the registry would elect without regard to who has prepared.
func (r *run) drain(within time.Duration) {
	rn := r.runner
	rn.mu.Lock()
	led := core.SortedKeys(r.calls)
	for _, sel := range r.selectors {
		rn.own.member.Drain(sel)
	}
	r.selectors = nil
	rn.mu.Unlock()
	rn.own.poke()
	ctx, cancel := context.WithTimeout(r.ctx, within)
	defer cancel()
	for r.awaitsSuccessors(led) {
		if backoff.Sleep(ctx, resignationPoll) {
			continue
		}
		if r.ctx.Err() == nil {
			rn.logger.Warn("not all successors have prepared in time; releasing the remaining scopes", "within", within)
		}
		return
	}
}

func (r *run) awaitsSuccessors(led []string) bool {
	r.runner.mu.Lock()
	defer r.runner.mu.Unlock()
	return len(r.calls) > 0 || slices.ContainsFunc(led, r.member.Resigning)
}
