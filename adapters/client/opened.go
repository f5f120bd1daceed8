package client

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Opened reports that this process now serves the shard that [Client.Run] made ctx for; see [Scope.ReportsOpen]. It does not
// wait for the cluster, and returns the same error as [Leading].
func Opened(ctx context.Context) error {
	if err := Leading(ctx); err != nil {
		return err
	}
	l := ctx.Value(leaseKey{}).(*leaseContext)
	l.runner.mu.Lock()
	defer l.runner.mu.Unlock()
	if stopTimer(l.opening); l.Context.Err() == nil {
		l.holder.member.Opened(l.runner.clock.Now(), l.token.Scope, l.token.Fence)
		l.holder.poke()
	}
	return nil
}

// stand campaigns with the selector of s. mu is held.
func (r *run) stand(sel *logpb.Selector, s Scope) error {
	if s.AsLock {
		return r.runner.own.member.StandAsLock(sel, s.Priority)
	}
	if !s.ReportsOpen {
		return r.runner.own.member.Stand(sel, s.Priority)
	}
	return r.runner.own.member.StandAndReport(sel, s.Priority)
}

// awaitOpening starts the time limit for opening a shard. mu is held.
func (r *run) awaitOpening(l *leaseContext, now core.Time) {
	switch limit := r.runner.o.OpenTimeout; {
	case l.token.ScopeKind != core.KindShard:
	case r.wishFor(l.token, func(w *wish) bool { return w.ReportsOpen && !w.AsLock && !r.taken }) == nil:
		r.member.Opened(now, l.token.Scope, l.token.Fence) // another run may have promised the report
	case limit > 0:
		l.opening = time.AfterFunc(limit, func() { l.exceed(ErrOpenTimeout) })
	}
}
