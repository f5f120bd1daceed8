package direct

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// activity follows what a copy's own calls show about the writes of all copies. It is safe for concurrent use.
type activity struct {
	mu         sync.Mutex
	last       *store.Reply // of the latest fetch, without entries and snapshot
	advancedAt time.Time    // when a fetch last showed a new entry, renewal or heartbeat
	renewedAt  map[core.SessionID]time.Time

	failedAppends int       // of this copy, in a row
	doubted       bool      // some copy's appends have failed since takeDoubt
	toldAt        time.Time // when this copy last tried to delete the writableHint
}

// fetched takes the reply to a successful fetch.
func (a *activity) fetched(r *store.Reply) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before, now := a.last, time.Now()
	a.last = &store.Reply{Identity: r.Identity, Lead: r.Lead, Renewals: r.Renewals, Hints: r.Hints}
	if before == nil {
		return
	}
	if r.Lead.GetLast() != before.Lead.GetLast() || beatsAdvanced(before.Hints, r.Hints) {
		a.advancedAt = now
	}
	renewedAt := make(map[core.SessionID]time.Time, len(r.Renewals))
	for id, renewal := range r.Renewals {
		if renewedAt[id] = a.renewedAt[id]; renewal.Number > before.Renewals[id].Number {
			renewedAt[id], a.advancedAt = now, now
		}
	}
	a.renewedAt, a.doubted = renewedAt, a.doubted || hasWritableHint(before.Hints) && !hasWritableHint(r.Hints)
}

// beatsAdvanced reports whether the heartbeat of a job has changed. A job renews its long lease only rarely.
func beatsAdvanced(before, now []store.Cell) bool {
	return slices.ContainsFunc(now, func(h store.Cell) bool {
		if !strings.HasSuffix(h.Name, "-beat") {
			return false
		}
		i, found := slices.BinarySearchFunc(before, h.Name, func(b store.Cell, name string) int { return strings.Compare(b.Name, name) })
		return !found || !bytes.Equal(before[i].Value, h.Value)
	})
}

// appended takes the reply to an append, and reports whether appends keep failing.
func (a *activity) appended(r *store.Reply) (failing bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.failedAppends++; r.Status != store.Failed {
		a.failedAppends = 0
	}
	failing = a.failedAppends > 1 // one failure is often just a connection that the server has closed
	a.doubted = a.doubted || failing
	return failing
}

// tellWithin is short, because the next append waits for that call.
const tellWithin = time.Second / 2

// tell makes the monitors check the store. If this call fails too, so do the renewals, and the monitors notice that.
func (a *activity) tell(ctx context.Context, conn *connection) {
	a.mu.Lock()
	last := a.last
	due := last != nil && hasWritableHint(last.Hints) && time.Since(a.toldAt) >= quietFor
	if due {
		a.toldAt = time.Now()
	}
	a.mu.Unlock()
	if due {
		conn.Do(ctx, &store.Call{Renew: &store.Renew{Identity: last.Identity, DropHints: []string{writableHint}}, Timeout: tellWithin})
	}
}

// follow notes the reply to a call.
func (a *activity) follow(ctx context.Context, conn *connection, c *store.Call, r *store.Reply) {
	switch {
	case c.Fetch != nil && r.Status == store.OK && r.Renewals != nil:
		a.fetched(r)
	case c.Append != nil && a.appended(r):
		a.tell(ctx, conn)
	}
}

// takeDoubt reports whether some copy's appends have failed since the last call.
func (a *activity) takeDoubt() (doubted bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	doubted, a.doubted = a.doubted, false
	return doubted
}

// advanced returns when this copy last saw any copy write. It is zero if it never has.
func (a *activity) advanced() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.advancedAt
}

// silentFor returns the time since a session's latest renewal. Only the wall clocks can date one that is older than this copy.
func (a *activity) silentFor(id core.SessionID, wall time.Time) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if at := a.renewedAt[id]; !at.IsZero() {
		return time.Since(at)
	}
	if a.last == nil || a.last.Renewals[id].Number == 0 {
		return 0
	}
	return wall.Sub(time.Unix(0, a.last.Renewals[id].WallNs))
}
