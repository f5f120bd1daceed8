package direct

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/system/wallclock"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// This file decides whether the store accepts writes. The result becomes part of the copy's status, from which every reader
// takes its verdict.

const (
	// quietFor is how long no copy must have written before a monitor makes a test write, and the time between two of those. It
	// exceeds the time between two renewals of the longest lease of a service.
	quietFor = 15 * time.Second
	// recheckAfter is the time between two test writes while the store refuses them.
	recheckAfter = 5 * time.Second
	probeWithin  = 5 * time.Second
)

// writes is what a copy knows about the store's writes.
type writes struct {
	known    atomic.Pointer[writesVerdict] // nil before the first check
	onChange func(refusal string)          // may be nil

	uncompacted atomic.Bool // the store will refuse writes when old revisions have filled it

	checking sync.Mutex // guards the rest
	probedAt time.Time
	probed   probeResult
	accepted bool      // some test write has succeeded
	barredAt time.Time // when the first one after that was forbidden; zero: none was
}

// writesVerdict has at most one of its fields set.
type writesVerdict struct {
	outage    string // why the copies cannot write
	unchecked string // why only this user may not write
}

// CheckWrites finds out whether the store accepts writes, so that [Copy.View] and the copy's status report a store that does not.
// It also checks the store's compaction. The first check makes a test write, and takes at most three times within.
// A copy with [Options.Health] keeps checking by itself.
func (c *Copy) CheckWrites(ctx context.Context, within time.Duration) {
	w := &c.writes
	w.checking.Lock()
	defer w.checking.Unlock()
	if c.status().Ready && !c.Outdated() && c.probeDue() {
		result := c.probe(ctx, within)
		if result.refusal != "" { // a write that hangs holds up the fetches
			wait, cancel := context.WithTimeout(ctx, within)
			_ = c.host.ReadBarrier(wait) // the status reports a store that does not answer
			cancel()
		}
		if ctx.Err() != nil {
			return
		}
		w.note(result)
	}
	if c.status().Ready {
		c.checkCompaction(ctx, within)
	}
	now := c.judgeWrites()
	if before := w.verdict(); w.onChange != nil && (now.outage == "") != (before.outage == "") {
		w.onChange(now.outage)
	}
	w.known.Store(&now)
}

// checkCompaction keeps its last result if the store does not answer, which the status reports.
func (c *Copy) checkCompaction(ctx context.Context, within time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if is, err := c.store.conn.uncompacted(ctx); err == nil {
		c.writes.uncompacted.Store(is)
	}
}

func (w *writes) note(r probeResult) {
	if w.probedAt, w.probed = time.Now(), r; r.refusal == "" {
		w.accepted, w.barredAt = true, time.Time{}
	} else if r.forbidden && w.barredAt.IsZero() {
		w.barredAt = w.probedAt
	}
}

// probeDue reports whether the writes of the copies leave the question open. Renewals do not answer it at the start, after a
// refusal, or after a failed append, because a full PostgreSQL accepts them for as long as they fit into their rows' pages.
func (c *Copy) probeDue() bool {
	w := &c.writes
	switch since := time.Since(w.probedAt); {
	case w.verdict().outage != "":
		return since >= recheckAfter
	case since < quietFor:
		return false
	}
	return c.store.activity.takeDoubt() || w.probedAt.IsZero() || time.Since(c.store.activity.advanced()) >= quietFor
}

// judgeWrites interprets the latest test write. If it was forbidden to this user, the other copies may still be able to write.
// That counts as an outage only if none of them has written since this user lost the right, or if a leader has lost its lease.
func (c *Copy) judgeWrites() writesVerdict {
	switch w, advanced := &c.writes, c.store.activity.advanced(); {
	case !w.probed.forbidden:
		return writesVerdict{outage: w.probed.refusal}
	case time.Since(advanced) < quietFor:
		return writesVerdict{}
	case w.accepted && advanced.Before(w.barredAt), c.leaderHasLapsed():
		return writesVerdict{outage: "no copy is writing, and this user may not: " + w.probed.refusal}
	default:
		return writesVerdict{unchecked: w.probed.refusal}
	}
}

// leaderHasLapsed reports whether the registry names a leader whose lease has ended. A job does not count, because no other copy
// need be running to end its session.
func (c *Copy) leaderHasLapsed() (has bool) {
	wall := wallclock.Now(c.clock)
	c.host.View(func(g *registry.Registry, _ replica.Status) {
		has = slices.ContainsFunc(g.Sessions(), func(s registry.SessionStatus) bool {
			return s.Led > 0 && !g.OnlyRunsJobs(s.ID) && c.store.activity.silentFor(s.ID, wall) > s.TTL
		})
	})
	return has
}

// watchWrites keeps checking until the copy stops.
func (c *Copy) watchWrites() {
	for live := true; live; live = backoff.Sleep(c.life, time.Second) {
		c.CheckWrites(c.life, probeWithin)
	}
}

func (w *writes) verdict() writesVerdict {
	if v := w.known.Load(); v != nil {
		return *v
	}
	return writesVerdict{}
}

// RefusedWrites returns why the latest check found that the copies cannot write, or "".
func (c *Copy) RefusedWrites() string { return c.writes.verdict().outage }

// View shows the registry. While a check finds that the store refuses writes, nobody can record the end of a lease, so the copy counts
// as not ready, as a node does.
func (c *Copy) View(f func(*registry.Registry, replica.Status)) {
	c.host.View(func(g *registry.Registry, s replica.Status) {
		if outage := c.RefusedWrites(); s.Ready && outage != "" {
			s.SetDoubt(log.WritesRefused(outage))
		}
		f(g, s)
	})
}

// View replaces that of the host, so that the API names no leader while the store refuses writes.
func (s source) View(f func(*registry.Registry, replica.Status)) { s.copy.View(f) }

// StoreFindings is part of service.Monitor.
func (s source) StoreFindings() (found []*controlpb.Finding) {
	if reason := s.copy.writes.verdict().unchecked; reason != "" {
		found = append(found, health.WritesUnchecked(reason))
	}
	if s.copy.writes.uncompacted.Load() {
		found = append(found, health.UncompactedStore())
	}
	return found
}
