package client

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/internal/backoff"
)

// nodes are the endpoints that a client knows of.
type nodes struct {
	only  bool // no others are called, whoever names them
	known atomic.Pointer[[]string]
}

// set puts them in an order of this client's own, or all clients that lose a node would fall on the same
// next one. Its member, calls and streams go by that one order, so that they share a connection.
func (n *nodes) set(addresses []string) {
	addresses = slices.Clone(addresses)
	rand.Shuffle(len(addresses), func(i, j int) { addresses[i], addresses[j] = addresses[j], addresses[i] })
	n.known.Store(&addresses)
}

func (n *nodes) all() []string { return *n.known.Load() }

// endpoints decides which node is called next and after what pause.
type endpoints struct {
	nodes          *nodes
	first, longest time.Duration // of the pauses after rounds in which no node served

	mu     sync.Mutex
	later  map[string]time.Time // nodes that said when to come back
	hints  []string             // nodes that others named, to be tried first
	turn   int
	failed int // attempts in a row that came to nothing
}

const maxHints = 8

func (n *nodes) inTurn(first, longest time.Duration) *endpoints {
	return &endpoints{nodes: n, first: first, longest: longest, later: map[string]time.Time{}}
}

// next is pick, and waits. false: ctx has ended.
func (e *endpoints) next(ctx context.Context, silent string) (string, bool) {
	address, pause := e.pick(time.Now(), silent)
	return address, backoff.Sleep(ctx, pause)
}

// pick returns the node to call and how long to wait before. silent is one that is attached to
// and does not answer; empty: none. It is called again only if there is no other.
func (e *endpoints) pick(now time.Time, silent string) (address string, pause time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if round := len(e.nodes.all()); e.failed > 0 && e.failed%round == 0 {
		pause = retryPause(e.first, e.longest, e.failed/round)
	}
	e.hints = slices.DeleteFunc(e.hints, func(a string) bool { return a == silent })
	if len(e.hints) > 0 {
		address, e.hints = e.hints[0], e.hints[1:]
		return address, pause
	}
	address = e.soonest(now.Add(pause), silent)
	if until, ok := e.later[address]; ok {
		pause = max(pause, until.Sub(now))
		delete(e.later, address)
	}
	return address, pause
}

// soonest is the next node in turn, but for the silent one, that may be called at a time, else
// the one that may be called first.
func (e *endpoints) soonest(at time.Time, silent string) string {
	known, best := e.nodes.all(), silent
	for i := range known {
		a := known[(e.turn+i)%len(known)]
		if a == silent {
			continue
		}
		if !e.later[a].After(at) {
			e.turn = (e.turn + i + 1) % len(known)
			return a
		}
		if best == silent || e.later[a].Before(e.later[best]) {
			best = a
		}
	}
	return best
}

// served tells that a node did what was asked.
func (e *endpoints) served() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.failed = 0
}

// refused tells that an attempt came to nothing, and heeds where and when the node says to go on. It
// reports whether it is useless to: every node has failed since one served, and this one denies the caller.
func (e *endpoints) refused(address string, err error) (useless bool) {
	after, other := advice(err)
	e.hint(other)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.failed++
	known := e.nodes.all()
	if after > 0 && slices.Contains(known, address) {
		e.later[address] = time.Now().Add(min(after, maxRetryAfter))
	}
	return e.failed >= len(known) && denied(err)
}

// hint names nodes to try first. What is malformed or too much is ignored.
func (e *endpoints) hint(addresses ...string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, a := range addresses {
		if (!e.nodes.only || slices.Contains(e.nodes.all(), a)) && checkEndpoint(a) == nil && len(e.hints) < maxHints && !slices.Contains(e.hints, a) {
			e.hints = append(e.hints, a)
		}
	}
}

// prefer has the next call go to a node that answers.
func (e *endpoints) prefer(address string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.hints = []string{address}
}
