package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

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
	work context.Context // ends when admitted work must stop
	cut  context.CancelCauseFunc

	mu      sync.Mutex
	running int
}

func newTerm(led context.Context) *term {
	t := &term{led: led}
	t.work, t.cut = context.WithCancelCause(context.Background())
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
	case errors.Is(cause, client.ErrLeaseLapsed), errors.Is(cause, client.ErrTaken), errors.Is(cause, errUnreachable):
		return cause
	case client.Lapsing(t.led):
		return client.ErrLeaseLapsed
	}
	return nil
}

// finish waits for the admitted work after led has ended. It returns an error if that work outlasts the lease.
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

// context returns the context for admitted work. It carries the token, and also ends with parent.
func (t *term) context(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(client.WithLeadership(parent, t.led))
	detach := context.AfterFunc(t.work, func() { cancel(context.Cause(t.work)) })
	return &workContext{ctx, t, cancel}, func() { detach(); cancel(nil) }
}

// workContext reads the clock in Err, as the context of Run does, because timers fire late after a pause.
type workContext struct {
	context.Context
	term   *term
	cancel context.CancelCauseFunc
}

func (c *workContext) Err() error {
	if err := c.term.mustStop(); err != nil {
		c.cancel(err)
	}
	return c.Context.Err()
}

// owned holds the terms under which this replica reconciles, by shard.
type owned struct {
	mu    sync.RWMutex
	terms map[int]*term
}

func (o *owned) add(shard int, t *term) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.terms == nil {
		o.terms = map[int]*term{}
	}
	o.terms[shard] = t
}

// of returns the last term of a shard, which may have ended, or nil.
func (o *owned) of(shard int) *term {
	o.mu.RLock()
	defer o.mu.RUnlock()
	return o.terms[shard]
}

func (o *owned) idle() bool {
	o.mu.RLock()
	defer o.mu.RUnlock()
	for _, t := range o.terms {
		if !t.idle() {
			return false
		}
	}
	return true
}
