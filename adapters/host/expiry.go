package host

import (
	"math"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/system/wallclock"
)

// ExpiresAt estimates when a session expires unless it is renewed, in Unix nanoseconds. The estimate is
// for display; do not base decisions on it. See [replica.Replica.ExpiresAt].
func (h *Host) ExpiresAt(id core.SessionID) (wall int64) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.expiresAt(id)
}

// expiresAt is ExpiresAt for who holds mu.
func (h *Host) expiresAt(id core.SessionID) (wall int64) {
	now := h.clock.Now()
	return wallclock.Now(h.clock).Add(h.replica.ExpiresAt(now, id).Sub(now)).UnixNano()
}

// Poll returns up to limit further items of a subscription. Call it again when [Host.Changed] fires, or at
// the latest after the duration again.
func (h *Host) Poll(sub *registry.Subscription, limit int) (items []registry.StreamItem, again time.Duration) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if again = math.MaxInt64; sub.Renews() {
		now := h.clock.Now()
		var next core.Time
		items, next = sub.PollAt(now, h.heard(now), h.replica.Registry(), limit)
		again = next.Sub(now)
	} else { // thousands may wait for the same change
		items = sub.Poll(h.replica.Registry(), limit)
	}
	expiries := map[core.SessionID]int64{} // reading the clock is a system call
	for _, item := range items {
		if t := item.Token; t != nil {
			if expiries[t.Session] == 0 {
				expiries[t.Session] = h.expiresAt(t.Session)
			}
			t.ExpiresAtWall = expiries[t.Session]
		}
	}
	return items, again
}

// SafeTTL returns the shortest TTL with which a healthy leader keeps its lease when any one node is lost. It follows from this
// node's settings and, with Raft, from the round-trip time that the registrar has measured.
func (h *Host) SafeTTL() time.Duration { return h.o.Core.SafeTTL(h.status().Pace.RoundTrip) }
