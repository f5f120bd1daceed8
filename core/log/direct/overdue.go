package direct

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// A copy need not watch the lease of a job from its beginning. The lease is overdue when the store's clock and the wall
// clocks of the copies both say that it is over. A copy ends an overdue lease once it has watched in vain for a heartbeat.

const (
	// watchFor is how long that takes. It must be the same in all copies, whatever their TTLs and releases.
	watchFor = 4 * time.Second
	// countdownLag is how much later than asked a store usually drops a countdown.
	countdownLag = 2 * time.Second
	// unknown is what remains of a lease about which the clocks say nothing.
	unknown time.Duration = math.MaxInt64
)

// datable reports whether clocks may end a session, and would save time.
func (l *Log) datable(s *registry.SessionStatus) bool {
	return s.TTL > watchFor && l.env.Registry.OnlyRunsJobs(s.ID)
}

// noteJob starts the stamps and heartbeats of a session of this copy. They continue between its runs, because an observer
// may not notice that one run has ended and another has begun.
func (l *Log) noteJob(s *registry.SessionStatus) {
	if o := l.keeper.own[s.ID]; o != nil && l.datable(s) {
		o.jobTTL = s.TTL
	}
}

// endsByClocks notes what the latest fetch shows of a session, and returns when the session may be ended as overdue.
func (l *Log) endsByClocks(s *registry.SessionStatus, w *watchedSession) core.Time {
	l.noteJob(s)
	w.undated, w.overdueEnd = false, core.Never
	if l.latest.Clock == nil || l.keeper.own[s.ID] != nil || !l.datable(s) {
		w.quietSince = core.Never
		return core.Never
	}
	if heartbeat := l.jobHint(s.ID, heartbeatKind); w.quietSince == core.Never || heartbeat != w.heartbeat {
		w.renewed = w.renewed || w.quietSince != core.Never
		w.heartbeat, w.quietSince = heartbeat, l.env.Now
	}
	epsilon, watch := l.env.Config.Epsilon, watchFor
	left, dated := l.leftByStamps(s)
	switch holder := l.jobHint(s.ID, holderKind+stampSuffix); {
	case holder == monotonicOnly:
		return core.Never
	case w.number == 0 && uint64(s.ID) >= l.env.Registry.State().JumpedTo: // it has never had a lease, so one clock is enough
		left, dated = epsilon.Stretch(s.TTL)-sinceOpened(l.env.Registry, s.ID, l.env.Wall).Abs(), true
	case holder == "": // a session that release 0.5 has left in the store has no heartbeats
		watch += epsilon.Stretch(epsilon.Stretch(core.KeepaliveInterval(s.TTL)))
	}
	if w.undated = !dated; left == unknown {
		return core.Never
	}
	at := max(w.quietSince, l.keeper.excusedAt).Add(epsilon.Stretch(watch))
	if left > 0 {
		at = max(at, l.env.Now.Add(left))
	}
	if !w.renewed && s.Led+len(s.Stands) > 0 && left <= epsilon.Stretch(s.TTL)-s.TTL+countdownLag {
		w.overdueEnd = at
	}
	return at
}

// sinceOpened returns the age of a live session that has never renewed, by the wall clocks. Stored sessions that lack
// the time of their opening count as old.
func sinceOpened(g *registry.Registry, id core.SessionID, wallNs int64) time.Duration {
	all := g.State().Sessions
	i, _ := slices.BinarySearchFunc(all, uint64(id), func(s *logpb.Session, id uint64) int { return cmp.Compare(s.Id, id) })
	return time.Duration(wallNs - all[i].ResponsiveSinceNs)
}

// leftByStamps returns what remains of a lease by the stamp that ends it first. dated is false if a new stamp could help
// later copies: there is none since the latest jump, a clock has been set back, or a countdown is late.
func (l *Log) leftByStamps(s *registry.SessionStatus) (left time.Duration, dated bool) {
	left = unknown
	clock, lease := l.latest.Clock, l.env.Config.Epsilon.Stretch(s.TTL)
	for _, kind := range []string{holderKind, observerKind} {
		st, ok := l.readStamp(s.ID, kind)
		// A server that was already running then was a standby, and nothing says when it took over.
		restarted := st.storeNs != 0 && clock.StartedNs > st.storeNs
		if !ok || st.term != l.term && !restarted {
			continue
		}
		// A restart may have lost later renewals, unless the session has been suspended all along.
		current := st.term == l.term || s.SuspendedAt != 0 && s.SuspendedAt == st.suspendedAt
		if !current {
			st.storeNs = clock.StartedNs
		}
		byHosts, byStore := lease-time.Duration(l.env.Wall-st.wallNs), lease-time.Duration(clock.NowNs-st.storeNs)
		if st.storeNs == 0 {
			byStore = byHosts // the countdown speaks for the store
		}
		byBoth := max(byHosts, byStore)
		if l.jobHint(s.ID, kind+countdownSuffix) != "" { // the lease lasts until the store drops it, so this is only a guess
			if byBoth += countdownLag; byBoth <= 0 {
				continue
			}
		}
		left, dated = min(left, byBoth), dated || current && byBoth <= lease+watchFor
	}
	return left, dated
}

// NextOverdue returns how soon this copy expects to end a job's lease that is overdue or nearly so, and of whose holder it
// has seen no sign of life. It is 0 if there is none.
func (l *Log) NextOverdue() time.Duration {
	at := core.Never
	for _, id := range core.SortedKeysWhere(l.keeper.watched, func(w *watchedSession) bool { return w.overdueEnd != core.Never }) {
		at = min(at, l.keeper.watched[id].overdueEnd)
	}
	if at == core.Never {
		return 0
	}
	return max(at.Sub(l.env.Now), time.Millisecond)
}
