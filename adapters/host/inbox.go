package host

import (
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/system/alarm"
)

// bundleTime is how long a renewal waits for others to come, so that a turn of the loop, a
// message between nodes and a confirmation of the lead serve many. It is an eighth of the
// interval between two keepalives of the shortest TTL.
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
	delay  time.Duration // how long the rest waits
	wake   chan struct{} // holds one token when the loop has work

	alarm alarm.Alarm // wakes the loop; nil while the loop does not run
	due   time.Time   // when the alarm rings; zero: it has not been set since the loop took its inputs
	// urgentSince is when the first urgent input came. idleSince is when the loop finished its last turn.
	urgentSince, idleSince time.Time
}

func (b *inbox) init() {
	b.wake = make(chan struct{}, 1)
	b.poke() // the first turn
}

// useAlarm replaces the alarm, which must call poke.
func (b *inbox) useAlarm(a alarm.Alarm) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.alarm != nil {
		b.alarm.Close()
	}
	b.alarm = a
}

// sleep wakes the loop after d at the latest, and at once if an urgent input is waiting.
func (b *inbox) sleep(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.idleSince = time.Now()
	b.wakeWithin(d)
}

// overdue returns for how long the loop could have been working on its next turn.
func (b *inbox) overdue() (d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if b.urgent {
		d = now.Sub(b.urgentSince)
	}
	if !b.due.IsZero() {
		d = max(d, now.Sub(b.due))
	}
	return min(d, now.Sub(b.idleSince))
}

func (b *inbox) wakeWithin(d time.Duration) {
	switch due := time.Now().Add(d); {
	case b.urgent || d <= 0:
		b.poke()
	case b.alarm != nil && (b.due.IsZero() || due.Before(b.due)):
		b.due = due
		b.alarm.Set(d)
	}
}

// mayWait reports whether an input announces another, or only renews a lease, which lasts for most of a TTL yet. The first
// keepalive of a session is waited for, and one that another node forwards has waited there.
func mayWait(in *log.Input) bool {
	if in.Member != nil && in.Member.Message.Keepalive != nil {
		return in.Member.Message.Keepalive.Number > 1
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
		if !b.urgent {
			b.urgent, b.urgentSince = true, time.Now()
		}
		b.poke()
	case len(b.inputs) == 1:
		b.wakeWithin(b.delay)
	}
}

func (b *inbox) poke() {
	select {
	case b.wake <- struct{}{}:
	default:
	}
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
	b.due = time.Time{}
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
