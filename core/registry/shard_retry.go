package registry

import (
	"time"

	"github.com/omnirelay/leadership/core/internal/placement"
)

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

// resumed takes a process for healthy if its earlier session has expired, because nothing is known about it then.
func (currentPolicy) resumed(s, old *session) { s.HasOpened = old == nil || old.hasOpened() }

func (g currentPolicy) pacesRetries(sc *scope) bool { return g.pooled(sc) }

// loadFailed lets a member that backs off pace its own tries.
func (g currentPolicy) loadFailed(b *ballot, s *session, sc *scope) {
	if !g.pooled(sc) {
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
	return sc.AwaitsRetry && g.pooled(sc) && !sc.retryDue(g.sets[sc.set], wallNs)
}

func (s *scope) retryDue(set setCount, wallNs int64) bool {
	return apart(wallNs, s.VacantSinceNs) >= placement.RetryAfter(s.Retries, set.failed)
}

// pauseLeft returns how long no shard moves to a session.
func (g *Registry) pauseLeft(s *session, wallNs int64) time.Duration {
	return g.process(s, wallNs).PauseLeft()
}

// nextTry returns [TroubledWorker.RetryIn].
func (g *Registry) nextTry(s *session, wallNs int64) time.Duration {
	return g.process(s, wallNs).NextTry()
}

// loadSucceeded forgets the worker's failures if the shard had to wait for a retry, because an outage has then ended.
func (g currentPolicy) loadSucceeded(sc *scope) {
	s := sc.leader
	if sc.Retries > 0 && s.OpenFailedNs != 0 && s.Failures > 0 {
		g.setFailures(s, 0)
	}
	s.HasOpened, s.OpenFailedNs, s.Unprepared = true, 0, false
}

func (g currentPolicy) prepareBegan(s *session, sc *scope) {
	if !s.Unprepared && g.pooled(sc) && s.reports(sc) {
		g.editSession(s)
		s.Unprepared = true
	}
}

func (g currentPolicy) prepareSucceeded(s *session, sc *scope) {
	if (s.Unprepared || s.FailedPrepares > 0) && g.pooled(sc) {
		g.editSession(s)
		s.Unprepared, s.FailedPrepares, s.PrepareFailedNs = false, 0, 0
	}
}

// prepareFailed counts once for the shards of one step, which fail together.
func (g currentPolicy) prepareFailed(s *session) {
	if g.pauseLeft(s, g.entry.WallNs) == 0 {
		g.editSession(s)
		s.FailedPrepares, s.PrepareFailedNs = min(s.FailedPrepares+1, placement.MaxFailures), g.entry.WallNs
	}
}
