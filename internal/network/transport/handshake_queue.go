package transport

import (
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// maxHandshakes is how many handshakes one listener has in progress. It keeps the CPU work that can be ahead
	// of a renewal at about 0.1 s.
	maxHandshakes = 128
	// maxUrgentHandshakes replaces that limit for clients that must reconnect before their lease ends.
	maxUrgentHandshakes = 4 * maxHandshakes
	// turnLength is how long a handshake counts as in progress, so that stalled clients cannot stop the queue.
	turnLength = time.Second
	// maxQueueTime is how long a connection may wait for its turn.
	maxQueueTime = time.Minute
)

// handshakeQueue limits the TLS handshakes that one listener has in progress. When thousands of clients connect at
// once, most of them wait here, where they use no CPU time.
type handshakeQueue struct {
	mu      sync.Mutex
	active  int
	waiting []*handshake          // oldest first
	sources map[netip.Prefix]*int // the number of active and waiting handshakes
}

// handshake is one connection's place in the queue.
type handshake struct {
	queue  *handshakeQueue
	source netip.Prefix
	count  *int // of its source
	urgent bool
	ready  chan struct{} // closed when it stops waiting

	// The queue's mutex guards these fields.
	turn  *time.Timer // nil until its turn starts
	ended bool
}

// join adds a handshake, whose turn starts at once if there is room. The caller must call [handshake.end].
func (q *handshakeQueue) join(source netip.Prefix, urgent bool) *handshake {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.sources == nil {
		q.sources = map[netip.Prefix]*int{}
	}
	if q.sources[source] == nil {
		q.sources[source] = new(int)
	}
	h := &handshake{queue: q, source: source, count: q.sources[source], urgent: urgent, ready: make(chan struct{})}
	*h.count++
	if q.hasRoom(h) {
		q.start(h)
	} else {
		q.waiting = append(q.waiting, h)
	}
	return h
}

func (q *handshakeQueue) hasRoom(h *handshake) bool {
	return q.active < maxHandshakes || h.urgent && q.active < maxUrgentHandshakes
}

func (q *handshakeQueue) start(h *handshake) {
	q.active++
	h.turn = time.AfterFunc(turnLength, h.end)
	close(h.ready)
}

// startNext gives a free turn to an urgent handshake if there is one. Among equals it prefers the source with the
// fewest handshakes, so that one source cannot starve others. It then takes the newest, because the client of the
// oldest is the most likely to time out before it is served.
func (q *handshakeQueue) startNext() {
	if len(q.waiting) == 0 {
		return
	}
	next := 0
	for i, h := range q.waiting {
		if best := q.waiting[next]; h.urgent && !best.urgent || h.urgent == best.urgent && *h.count <= *best.count {
			next = i
		}
	}
	if h := q.waiting[next]; q.hasRoom(h) {
		q.waiting = slices.Delete(q.waiting, next, next+1)
		q.start(h)
	}
}

// waits reports whether the handshake is still waiting for its turn.
func (h *handshake) waits() bool {
	select {
	case <-h.ready:
		return false
	default:
		return true
	}
}

// end leaves the queue or ends the turn. It may be called more than once, and on nil.
func (h *handshake) end() {
	if h == nil {
		return
	}
	q := h.queue
	q.mu.Lock()
	defer q.mu.Unlock()
	if h.ended {
		return
	}
	h.ended = true
	if *h.count--; *h.count == 0 {
		delete(q.sources, h.source)
	}
	if h.turn == nil {
		i := slices.Index(q.waiting, h)
		q.waiting = slices.Delete(q.waiting, i, i+1)
		close(h.ready)
		return
	}
	h.turn.Stop()
	q.active--
	q.startNext()
}
