package registry

import "github.com/omnirelay/leadership/core/internal/placement"

// This file records how loads and preparations end, from protocol 9 on, and keeps a failed shard vacant until its next try.

// setCount counts the shards of one set.
type setCount struct{ shards, failed int }

// countInSet adds a scope to the counts of its set (sign 1), or subtracts it (sign -1).
func (g *Registry) countInSet(sc *scope, sign int) {
	if !sc.isShard() {
		return
	}
	n := g.sets[sc.set]
	if n.shards += sign; sc.OpenFailed {
		n.failed += sign
	}
	if g.sets[sc.set] = n; n.shards == 0 {
		delete(g.sets, sc.set)
	}
}

// setOpenFailed changes whether a shard counts as failed. Call edit before.
func (g *Registry) setOpenFailed(sc *scope, failed bool) {
	g.countInSet(sc, -1)
	sc.OpenFailed = failed
	g.countInSet(sc, 1)
}

// loadFailed is called when a session has given a shard up unopened. A member that backs off paces its own tries. Call edit before.
func (b *ballot) loadFailed(s *session, sc *scope) {
	g := b.g
	if !g.byPolicy(sc) {
		return
	}
	g.editSession(s)
	s.OpenFailedNs = b.wallNs
	if p := b.electorate(sc); !sc.rests(s) && !p.RetriesAtOnce(p.worker(s)) {
		sc.AwaitsRetry, sc.Retries = true, min(sc.Retries+1, placement.MaxRetries)
	}
}

// waitsForRetry reports whether a failed shard stays vacant at wallNs.
func (g *Registry) waitsForRetry(sc *scope, wallNs int64) bool {
	return sc.AwaitsRetry && g.pooled(sc) && apart(wallNs, sc.VacantSinceNs) < placement.RetryAfter(sc.Retries, g.sets[sc.set].failed)
}

// loadSucceeded is called when a leader reports a shard. If that shard had to wait for a retry, an outage has ended, and the
// worker's failures were not its own. Call editSession before.
func (g *Registry) loadSucceeded(sc *scope) {
	if !g.follows(placementPolicy) {
		return
	}
	s := sc.leader
	if sc.Retries > 0 && s.OpenFailedNs != 0 && s.Failures > 0 {
		g.setFailures(s, 0)
	}
	s.HasOpened, s.OpenFailedNs, s.Unprepared = true, 0, false
}

func (g *Registry) prepareBegan(s *session, sc *scope) {
	if !s.Unprepared && g.byPolicy(sc) && s.reports(sc) {
		g.editSession(s)
		s.Unprepared = true
	}
}

func (g *Registry) prepareSucceeded(s *session, sc *scope) {
	if (s.Unprepared || s.FailedPrepares > 0) && g.byPolicy(sc) {
		g.editSession(s)
		s.Unprepared, s.FailedPrepares, s.PrepareFailedNs = false, 0, 0
	}
}

// prepareFailed counts once for the shards of one step, which fail together.
func (g *Registry) prepareFailed(s *session) {
	if g.process(s, g.entry.WallNs).PauseLeft() == 0 {
		g.editSession(s)
		s.FailedPrepares, s.PrepareFailedNs = min(s.FailedPrepares+1, placement.MaxFailures), g.entry.WallNs
	}
}
