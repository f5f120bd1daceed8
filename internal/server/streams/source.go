package streams

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/server/notify"
	"github.com/omnirelay/leadership/internal/server/stream"
	"github.com/omnirelay/leadership/internal/system/bulk"
)

// queuedSource is the node as one event stream sees it. It changes only when a record matches the stream's pattern, and is read
// with a seat of the bulk queue.
type queuedSource struct {
	stream.Source
	ctx     context.Context
	sub     *registry.Subscription
	topic   *notify.Topic
	acquire func() bool // gets a seat, or ends ctx

	next    *notify.Signal
	polled  bool // until then, the stream waits for the node to become ready
	drained bool // nothing was left to read after next had been taken
}

func (q *queuedSource) Changed() <-chan struct{} {
	if q.next == nil || q.next.Fired() {
		if q.drained {
			q.sub.SkipTo(q.next.Quiet)
		}
		q.next, q.drained = q.topic.Next(), false
	}
	if !q.polled || q.sub.AwaitsAnyEntry() {
		return q.Source.Changed()
	}
	return q.next.C
}

// Poll keeps the seat if it returns items, so that encoding them counts too.
func (q *queuedSource) Poll(sub *registry.Subscription, limit int) (items []registry.StreamItem, again time.Duration) {
	if q.drained && !sub.Renews() || !q.acquire() {
		return nil, 0
	}
	awaitedAny := sub.AwaitsAnyEntry()
	if items, again = q.Source.Poll(sub, limit); len(items) == 0 {
		bulk.Release(q.ctx)
	}
	if sub.AwaitsAnyEntry() && !awaitedAny {
		again = 0 // the stream has the wrong channel to wait on
	}
	q.polled, q.drained = true, len(items) == 0 || len(items) < limit && !sub.Renews()
	return items, again
}

// Stalled keeps [stream.Doubt] from waiting for a loop that is blocked.
func (q *queuedSource) Stalled() error { return stream.Doubt(q.Source) }
