package meshrun

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// OpenStore makes this process a copy in direct mode. It waits for an unreachable store as it would for a cluster. The end
// of ctx counts as SIGTERM.
func (r *Run) OpenStore(ctx context.Context, o direct.Options, start func(context.Context, direct.Options) (*direct.Copy, error)) (*client.Client, error) {
	if r.TTL > core.MaxDirectTTL && !r.isJob() {
		return nil, store.Unfitf("ttl: %v; want %v to %v in direct mode, or up to %v with --once or --once-per", r.TTL, core.MinDirectTTL, core.MaxDirectTTL, core.MaxJobTTL)
	}
	limited := ctx
	r.began = time.Now()
	if r.limit() > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, r.limit())
		defer cancel()
	}
	o.Contact = overtime.NewContact()
	opening, cancel := o.Contact.Extend(ctx, limited, r.began.Add(r.limit()+overtime.ConnectLimit))
	defer cancel()
	c, err := r.awaitStore(opening, o, start)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, Signalled(syscall.SIGTERM)
	case err != nil:
		return nil, err
	case !r.Job.Scope.NoWait: // it watches a dead leader while it waits
	case r.Timeout > 0:
		c.NewSettlement(limited).Await(limited, r.Job.Scope.ID)
	default: // --no-wait must not take a dead leader for a live one, however long its TTL is
		c.NewSettlement(ctx).Await(ctx, r.Job.Scope.ID)
	}
	if r.Timeout > 0 {
		r.waited = time.Since(r.began)
	}
	return c.Client, nil
}

// awaitStore starts a copy, and tries again until ctx ends unless the settings are wrong.
func (r *Run) awaitStore(ctx context.Context, o direct.Options, start func(context.Context, direct.Options) (*direct.Copy, error)) (*direct.Copy, error) {
	var cause error
	awaitsRaise := false // the store is well, and the copy has logged whom it waits for
	o.OnRaiseWait = func(string) { awaitsRaise = true }
	for {
		c, err := start(ctx, o)
		if err == nil || store.IsUnfit(err) || strings.Contains(err.Error(), "x509: ") { // gRPC keeps only the text of a certificate's error
			return c, err
		}
		if cause == nil && ctx.Err() == nil && !awaitsRaise {
			r.Note("waiting for the store " + err.Error())
		}
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		if !backoff.Sleep(ctx, backoff.Jitter(time.Second/2)) {
			return nil, &Exit{ExitUnavailable, fmt.Errorf("timed out: %w", cause)}
		}
	}
}
