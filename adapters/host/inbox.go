package host

import (
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// bundleTime is how long a renewal waits for others to come, so that a turn of the loop, a
// message between nodes and a confirmation of the lead serve many. It is an eighth of the
// interval between two keepalives of the shortest TTL, and each passes at most two loops.
func bundleTime(shortest time.Duration) time.Duration {
	return min(core.KeepaliveInterval(shortest)/8, maxBundleTime)
}

// maxBundleTime is enough for all that a node can hear: more only delays.
const maxBundleTime = 50 * time.Millisecond

// inbox holds what has arrived for the loop.
type inbox struct {
	mu     sync.Mutex
	inputs []log.Input
	urgent bool          // not all of it can wait for more
	bundle *time.Timer   // wakes the loop for what can
	delay  time.Duration // how long that waits
	wake   chan struct{} // holds one token when there is something to take
}

func (b *inbox) init() {
	b.wake = make(chan struct{}, 1)
	b.bundle = time.AfterFunc(0, b.poke) // the first turn
}

// mayWait reports whether an input announces another, or only renews a lease, which lasts for most of a TTL yet. The first
// keepalive of a session is waited for.
func mayWait(in *log.Input) bool {
	switch {
	case in.Member != nil && in.Member.Message.Keepalive != nil:
		return in.Member.Message.Keepalive.Number > 1
	case in.Message != nil && in.Message.Keepalive != nil:
		return in.Message.Keepalive.Number > 1
	}
	return in.Member != nil && in.Member.Message.More
}

// offer adds inputs; false when the inbox is full.
func (b *inbox) offer(inputs ...log.Input) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.inputs)+len(inputs) > maxInbox {
		return false
	}
	for _, in := range inputs {
		b.add(in)
	}
	return true
}

// force adds an input that must not be lost, however full the inbox is. Its number is
// bounded elsewhere.
func (b *inbox) force(in log.Input) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.add(in)
}

func (b *inbox) add(in log.Input) {
	b.inputs = append(b.inputs, in)
	switch {
	case !mayWait(&in):
		b.urgent = true
		b.poke()
	case len(b.inputs) == 1:
		b.bundle.Reset(b.delay)
	}
}

func (b *inbox) poke() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

// waiting reports whether there is something that does not wait for more.
func (b *inbox) waiting() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.urgent
}

// bundleFor sets how long a renewal waits.
func (b *inbox) bundleFor(shortest time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.delay = bundleTime(shortest)
}

func (b *inbox) take(limit int) []log.Input {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bundle.Stop()
	n := min(len(b.inputs), limit)
	taken := b.inputs[:n:n]
	b.inputs = append([]log.Input(nil), b.inputs[n:]...)
	b.urgent = len(b.inputs) > 0
	return taken
}

// takeOnly removes the inputs that wanted accepts, and returns them.
func (b *inbox) takeOnly(wanted func(*log.Input) bool) (taken []log.Input) {
	b.mu.Lock()
	defer b.mu.Unlock()
	rest := b.inputs[:0]
	for i := range b.inputs {
		if in := &b.inputs[i]; len(taken) < core.MaxMessagesPerTurn && wanted(in) {
			taken = append(taken, *in)
		} else {
			rest = append(rest, *in)
		}
	}
	b.inputs = rest
	return taken
}
