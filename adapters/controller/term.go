package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/omnirelay/leadership/adapters/client"
)

const (
	// pollEvery is how often a term that is ending checks its work and its lease. No channel reports the lease by then.
	pollEvery = 5 * time.Millisecond
	// leastTimeToStop is how long cancelled work may take to return, even if the lease is over. An eviction or a pause leaves no
	// margin, and should not end a process whose work stops at once.
	leastTimeToStop = 100 * time.Millisecond
)

// term is one leadership of one scope, and counts the work that runs under it.
type term struct {
	led  context.Context // of [client.Client.Run]; no work is admitted after it has ended
	work context.Context // carries the token, and ends when admitted work must stop
	cut  context.CancelCauseFunc

	mu      sync.Mutex
	running int
}

func newTerm(led context.Context) *term {
	t := &term{led: led}
	t.work, t.cut = context.WithCancelCause(client.WithLeadership(context.Background(), led))
	return t
}

// enter admits work, which must then call leave.
func (t *term) enter() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.led.Err() != nil {
		return false
	}
	t.running++
	return true
}

func (t *term) leave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
}

func (t *term) idle() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.running == 0
}

// mustStop returns why admitted work must stop now. It returns nil during a handover or a shutdown, while the lease holds.
func (t *term) mustStop() error {
	if t.led.Err() == nil {
		return nil
	}
	switch cause := context.Cause(t.led); {
	case errors.Is(cause, client.ErrLeaseLapsed), errors.Is(cause, client.ErrTaken), errors.Is(cause, errUnusable):
		return cause
	case client.Lapsing(t.led):
		return client.ErrLeaseLapsed
	}
	return nil
}

// finish waits for the admitted work of a shard that is lost. It returns an error if that work outlasts the lease.
func (t *term) finish() error {
	defer t.cut(client.ErrReturned)
	// Polls are counted, and not time, because the work cannot return while the whole process is paused.
	for polls := 0; !t.idle(); time.Sleep(pollEvery) {
		if err := t.mustStop(); err != nil {
			t.cut(err)
			polls++
		}
		if polls > int(leastTimeToStop/pollEvery) && client.Leading(t.led) != nil {
			token, _ := client.TokenOf(t.led)
			return fmt.Errorf("work for %s has outlasted the lease, so the process must exit; make it return when its context ends", token.Scope)
		}
	}
	return nil
}

// run starts one of the leader's runnables. They all get the same ctx, so its end ends the work of the term.
func (t *term) run(ctx context.Context, r manager.Runnable) error {
	if !t.enter() {
		return nil
	}
	defer t.leave()
	context.AfterFunc(ctx, func() { t.cut(context.Cause(ctx)) })
	return r.Start(&workContext{t.work, t, ctx})
}

// context returns the context of a reconcile. As in controller-runtime, only a context with a deadline ends with the call.
func (t *term) context(call context.Context) (context.Context, context.CancelFunc) {
	ctx := &workContext{t.work, t, call}
	if deadline, ok := call.Deadline(); ok {
		return context.WithDeadline(ctx, deadline)
	}
	return ctx, func() {}
}

// workContext is the context of a term's work, with the values of a call.
type workContext struct {
	context.Context
	term *term
	call context.Context
}

// Err reads the clock, as the context of Run does, because timers fire late after a pause.
func (c *workContext) Err() error {
	if err := c.term.mustStop(); err != nil {
		c.term.cut(err)
	}
	return c.Context.Err()
}

func (c *workContext) Value(key any) any {
	if v := c.Context.Value(key); v != nil {
		return v
	}
	return c.call.Value(key)
}
