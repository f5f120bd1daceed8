package bulk

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/core"
)

// errBusy refuses a call before any of its work was done.
var errBusy = core.Refuse(core.CodeOverloaded, "too many lists are waiting on this node; retry later, ask another node, or follow the event stream instead")

// call is the state of one call or stream. Only one goroutine at a time uses it.
type call struct {
	queue   *Queue
	caller  string
	longest time.Duration
	turn    *turn // nil without a seat
}

type callKey struct{}

// Context returns the context of a call, with which [Acquire] waits for at most longest. The code that encodes the answer must
// call [Release]. With any other context, the functions of this package do nothing.
func (q *Queue) Context(ctx context.Context, caller string, longest time.Duration) context.Context {
	return context.WithValue(ctx, callKey{}, &call{queue: q, caller: caller, longest: longest})
}

// Acquire waits for a seat, unless the call has one. It fails if ctx ends first.
//
// It refuses the call with [core.CodeOverloaded] when two thirds of its time have passed. A long queue would otherwise
// only serve callers that are about to leave, and they would take the timeout for a dead node.
func Acquire(ctx context.Context, class Class) error {
	c, _ := ctx.Value(callKey{}).(*call)
	if c == nil || c.turn != nil {
		return nil
	}
	t := c.queue.join(class, c.caller, 0, true)
	if t == nil {
		return errBusy
	}
	limit := c.longest
	if end, bounded := ctx.Deadline(); bounded {
		limit = min(limit, time.Until(end)/3*2)
	}
	if c.await(ctx, t, limit) {
		return nil
	}
	if c.queue.cancel(t, true); ctx.Err() != nil {
		return ctx.Err()
	}
	return errBusy
}

// AcquireForStream is like [Acquire], but waits for as long as it takes. Meanwhile it calls heartbeat at every interval, so that
// the reader does not take the node for dead. It has no seat during that call, and returns its error.
func AcquireForStream(ctx context.Context, class Class, interval time.Duration, heartbeat func() error) error {
	c, _ := ctx.Value(callKey{}).(*call)
	if c == nil || c.turn != nil {
		return nil
	}
	for ticket := uint64(0); ; {
		t := c.queue.join(class, c.caller, ticket, false)
		if c.await(ctx, t, interval) {
			return nil
		}
		if c.queue.cancel(t, false); ctx.Err() != nil {
			return ctx.Err()
		}
		if err := heartbeat(); err != nil {
			return err
		}
		ticket = t.ticket
	}
}

// await reports whether the call has got its seat in time, and is still wanted.
func (c *call) await(ctx context.Context, t *turn, limit time.Duration) bool {
	if t.seated != nil {
		timer := time.NewTimer(limit)
		defer timer.Stop()
		select {
		case <-t.seated:
		case <-ctx.Done():
		case <-timer.C:
			return false
		}
	}
	if ctx.Err() != nil {
		return false
	}
	c.turn, t.began = t, time.Now()
	return true
}

// Release frees the seat of a call, if it has one.
func Release(ctx context.Context) {
	if c, _ := ctx.Value(callKey{}).(*call); c != nil && c.turn != nil {
		c.queue.finish(c.turn)
		c.turn = nil
	}
}
