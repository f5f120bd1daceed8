package copies

import "time"

// The liveness properties apply only to the parts of the world that this file calls healthy.

// slack covers a few round trips, the pause after a failed call, and appends that other copies overtake.
const slack = 750 * ms

// hurt notes that a copy has a fault until an instant.
func (w *World) hurt(c *appCopy, until int64) {
	w.failovers.faults.Note(w.Now)
	c.seen.hurtTo, c.seen.excusedTo = max(c.seen.hurtTo, until), max(c.seen.excusedTo, until)
	w.progress.anyHurtTo = max(w.progress.anyHurtTo, until)
}

// hurtAll notes that the store has a fault until an instant.
func (w *World) hurtAll(until int64) {
	w.failovers.faults.Note(w.Now)
	p := &w.progress
	p.storeHurtTo, p.anyHurtTo = max(p.storeHurtTo, until), max(p.anyHurtTo, until)
}

// notePause notes a pause. A healthy copy must keep its session through one of half a TTL.
func (w *World) notePause(c *appCopy, d time.Duration) {
	harmless, before := d <= c.ttl/2 && w.healthy(c) > c.ttl, c.seen.excusedTo
	w.hurt(c, w.Now+int64(d))
	if harmless {
		c.seen.excusedTo = before
	}
}

// calm is how long neither the store nor any copy has had a fault.
func (w *World) calm() time.Duration { return w.since(w.progress.anyHurtTo) }

// healthy is how long a copy has been able to work.
func (w *World) healthy(c *appCopy) time.Duration {
	return min(w.unharmed(c), w.since(c.seen.waitedTo))
}

// unharmed is how long a copy has been running without a fault of its own or of the store.
func (w *World) unharmed(c *appCopy) time.Duration {
	return w.since(max(c.seen.startedAt, c.seen.hurtTo, w.progress.storeHurtTo))
}

// watched is the longest time for which a running copy has been healthy.
func (w *World) watched() (longest time.Duration) {
	for _, c := range w.copies {
		longest = max(longest, w.healthy(c))
	}
	return longest
}

// pollWithin bounds the time between two reads of a copy that knows a session with this TTL.
func pollWithin(ttl time.Duration) time.Duration { return min(ttl/4, sec) }

// outlasts is how long the slowest clock takes to wait for a lease.
func outlasts(ttl time.Duration) time.Duration { return ttl * 103 / 100 }
