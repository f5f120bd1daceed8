package leaseapi

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// Under protocol 4, a write does not renew the holder's session, so a keepalive must go with it.

const (
	// firstKeepalive is above the numbers that were used before protocol 4, which are Unix microseconds.
	firstKeepalive = 1 << 52
	// keepalivesPerRevision is how many keepalives one renewal may send.
	keepalivesPerRevision = 8
	// keepaliveRetry is the wait before the second keepalive. It doubles for each further one.
	keepaliveRetry = 100 * time.Millisecond
)

// keepalives lets the concurrent renewals of a session on this node share keepalives. The registrar answers only the
// highest number, so renewals that each sent their own would overtake each other until their time was up.
type keepalives struct {
	mu     sync.Mutex
	queues map[core.SessionID]*keepaliveQueue
}

// keepaliveQueue exists while a session has renewals in progress.
type keepaliveQueue struct {
	renewals int    // guarded by keepalives.mu
	started  uint64 // the number of the latest round; guarded by keepalives.mu

	turn         chan struct{} // full while a round runs; guards the fields below
	acknowledged uint64        // the latest round that succeeded
	number       uint64        // of the latest keepalive
}

// share returns nil once a round that started after this call has succeeded. An earlier round does not count, because
// the caller measures its lease from the time of its request.
func (k *keepalives) share(ctx context.Context, id core.SessionID, round func(*keepaliveQueue) error) error {
	q, before := k.join(id)
	defer k.leave(id, q)
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if q.acknowledged > before {
		return nil
	}
	k.mu.Lock()
	q.started++
	this := q.started
	k.mu.Unlock()
	if err := round(q); err != nil {
		return err
	}
	q.acknowledged = this
	return nil
}

func (k *keepalives) join(id core.SessionID) (q *keepaliveQueue, started uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.queues == nil {
		k.queues = map[core.SessionID]*keepaliveQueue{}
	}
	if q = k.queues[id]; q == nil {
		q = &keepaliveQueue{turn: make(chan struct{}, 1)}
		k.queues[id] = q
	}
	q.renewals++
	return q, q.started
}

func (k *keepalives) leave(id core.SessionID, q *keepaliveQueue) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if q.renewals--; q.renewals == 0 {
		delete(k.queues, id)
	}
}

// keepAliveBefore renews the holder's session before its renewal is written, so that the Lease never shows a renewal
// that does not count.
func (s *Server) keepAliveBefore(ctx context.Context, c *current) error {
	if ask := c.status.Ask; ask != nil && !ask.Preparing {
		return conflict(c.lease.Metadata.Name, "the Lease is not renewed because a handover was requested (%s)", ask.Reason)
	}
	return s.keepAlive(ctx, c.scope, c.session.ID, c.state.Fence, 1)
}

// keepAliveAfter renews the session that a write has opened. Even a new session has no lease without that.
func (s *Server) keepAliveAfter(ctx context.Context, scope, name string, written *core.Result) error {
	err := s.keepAlive(ctx, scope, core.SessionID(written.Session), written.Fence, 0)
	if errors.Is(err, errChanged) {
		return conflict(name, "the Lease was lost before the write took effect; read it again")
	}
	return err
}

// keepAlive renews a session. It returns errChanged if the session no longer holds the Lease under the fence. ahead
// is how far the revision of the write is above the current one.
func (s *Server) keepAlive(ctx context.Context, scope string, id core.SessionID, fence, ahead uint64) error {
	answer := s.keepalives.share(ctx, id, func(q *keepaliveQueue) error { return s.sendKeepalives(ctx, id, ahead, q) })
	var held bool
	if err := s.read(func(g *registry.Registry) { held = g.Lease(scope).GetFence() == fence }); err != nil {
		return err
	}
	if !held {
		return errChanged
	}
	return answer
}

// sendKeepalives returns the first answer to a series of keepalives.
//
// The registrar ignores a keepalive unless its number is the highest so far. Revisions provide such numbers on every
// node. If a renewal on another node overtakes this one, another keepalive follows while the first is still awaited.
func (s *Server) sendKeepalives(ctx context.Context, id core.SessionID, ahead uint64, q *keepaliveQueue) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan error, keepalivesPerRevision)
	for try := uint64(0); ; try++ {
		var age uint64
		err := s.read(func(g *registry.Registry) {
			if session, live := g.Session(id); live {
				age = g.Revision() + ahead - session.OpenedAt
			}
		})
		if err != nil {
			return err
		}
		number := max(q.number+1, firstKeepalive+age*keepalivesPerRevision+try)
		q.number = number
		go func() { answers <- s.node.KeepAlive(ctx, id, number) }()
		var retry <-chan time.Time
		if try+1 < keepalivesPerRevision {
			retry = time.After(keepaliveRetry << try)
		}
		select {
		case <-retry:
		case err := <-answers:
			return err
		}
	}
}
