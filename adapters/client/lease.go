package client

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/core"
)

// leaseContext is the context of one call of the function of Run. Its end is told by a timer, which may
// fire late, so Err looks at the clock as well. It has no deadline: renewals would move
// it, and a caller's own time-out is not to be swallowed by one that is nearer now.
type leaseContext struct {
	context.Context // ends by end, and carries the authority
	end             context.CancelCauseFunc
	runner          *runner
	run             *run
	holder          *holder
	token           Token
	signature       signature
	job             *JobRun       // set before the function of a job is called
	lost            chan struct{} // closed when held becomes false
	toldStuck       atomic.Bool   // Options.OnStuck was called
	informed        atomic.Bool   // the function has seen the leadership end, or has a channel that tells it
	finished        atomic.Bool   // see MarkFinished

	// Guarded by mu.
	held     bool                // to be given up when the function returns
	grace    *time.Timer         // releases the scope; see limitStop
	stuck    *time.Timer         // runs since the context ended
	progress *time.Timer         // runs since Progress was called last
	opening  *time.Timer         // runs until Opened is called
	reported bool                // its loss was logged
	withheld bool                // see Withhold
	unsent   *core.MemberMessage // the resignation that is withheld
}

// Progress promises that it will be called again within the given time. If it is not, the context from
// [Client.Run] ends with [ErrNoProgress], and the scope is released if the function has not returned 30 s later, or after
// [Options.Grace]. Call it from the work itself or after a successful health check, also while the function is stopping.
// It returns the same error as [Leading].
func Progress(ctx context.Context, within time.Duration) error {
	if err := Leading(ctx); err != nil {
		return err
	}
	l := ctx.Value(leaseKey{}).(*leaseContext)
	l.runner.mu.Lock()
	defer l.runner.mu.Unlock()
	stopTimer(l.progress)
	l.progress = time.AfterFunc(within, func() { l.exceed(ErrNoProgress) })
	return nil
}

func stopTimer(t *time.Timer) {
	if t != nil {
		t.Stop()
	}
}

func newLeaseContext(parent context.Context, rn *runner, t Token) *leaseContext {
	ctx, end := context.WithCancelCause(parent)
	return &leaseContext{
		Context: fence.With(ctx, fence.Authority{Scope: t.Scope, Fence: t.Fence, Term: t.Term, Leader: t.LeaderID}),
		end:     end, runner: rn, holder: rn.own, token: t, held: true, lost: make(chan struct{}),
	}
}

// lose records that the leadership is over. mu is held.
func (l *leaseContext) lose() {
	if l.held {
		l.held = false
		close(l.lost)
	}
}

// reportLoss logs, once, that the leadership has ended before its function returned. mu is held.
func (l *leaseContext) reportLoss(cause error) {
	if l.held && !l.reported {
		l.reported = true
		l.runner.logger.Warn("lost the lease", "scope", l.token.Scope, "fence", l.token.Fence, "cause", cause)
	}
}

func (l *leaseContext) endedByLapse() bool {
	return errors.Is(context.Cause(l.Context), ErrLeaseLapsed)
}

// markLapsed has the end of the leadership recorded as an expiry. mu is held.
func (l *leaseContext) markLapsed() {
	l.holder.member.MarkLapsed(l.token.Scope, l.token.Fence)
}

// Err is nil while this process may act: it reads the clock.
func (l *leaseContext) Err() error {
	if l.Context.Err() == nil && l.holder.lapsed() {
		l.end(ErrLeaseLapsed)
	}
	err := l.Context.Err()
	if err != nil {
		l.informed.Store(true)
	}
	return err
}

// Done is also called for every context that is derived from this one.
func (l *leaseContext) Done() <-chan struct{} {
	l.informed.Store(true)
	return l.Context.Done()
}

type leaseKey struct{}

// Value finds the authority with the token that is signed latest.
func (l *leaseContext) Value(key any) any {
	if key == (leaseKey{}) {
		return l
	}
	v := l.Context.Value(key)
	if a, ok := v.(fence.Authority); ok && a.Scope == l.token.Scope && a.Fence == l.token.Fence {
		a.Token = l.signed()
		return a
	}
	return v
}

// Leading returns nil if the leadership that [Client.Run] made ctx for is still valid by the clock, and otherwise
// an error that wraps [ErrNotLeading]. Call it immediately before an action.
//
// It accepts any context derived from that of Run, even one that has ended: a function that was asked to hand over
// still leads until it returns.
func Leading(ctx context.Context) error {
	l, ok := ctx.Value(leaseKey{}).(*leaseContext)
	if !ok {
		return fmt.Errorf("%w: the context does not come from Run", ErrNotLeading)
	}
	if t, holds := l.runner.holds(l.token.Scope); !holds || t.Fence != l.token.Fence {
		return fmt.Errorf("%w: %s under fence %d", ErrNotLeading, l.token.Scope, l.token.Fence)
	}
	return nil
}

// TokenOf returns the token of the leadership that [Client.Run] made ctx for, even if that leadership has ended.
// It returns false for any other context.
func TokenOf(ctx context.Context) (Token, bool) {
	l, ok := ctx.Value(leaseKey{}).(*leaseContext)
	if !ok {
		return Token{}, false
	}
	return l.token, true
}

// WithLeadership returns a context that ends with ctx and carries the leadership of led, which must come from
// [Client.Run]. Use it to call [Leading], [Progress] and [TokenOf], or to send the fencing token, from a request
// handler.
func WithLeadership(ctx, led context.Context) context.Context { return &borrowed{ctx, led} }

type borrowed struct {
	context.Context
	led context.Context
}

func (b *borrowed) Value(key any) any {
	switch v := b.led.Value(key).(type) {
	case *leaseContext, fence.Authority:
		return v
	}
	return b.Context.Value(key)
}
