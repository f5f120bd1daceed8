package health

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// crashLoop times the leader that follows an outage, on this process's clock.
type crashLoop struct {
	issuedWall, sinceWall int64 // the stored times of its election and of the outage
	elected               time.Time
	steady                bool      // it has led for long enough
	began                 time.Time // of the outage that a crash would continue, if any
}

// TimeCrashLoop corrects what the census has concluded from wall clocks about a scope's crash loop. A reader that needs no
// findings calls it instead of [Look.Visitor].
//
// The registry misses a crash if the clocks that date the election and the death differ, and the watch misses those before its
// start. So the higher count holds.
func (l *Look) TimeCrashLoop(e *registry.CensusEntry) {
	p := e.Scope
	if !l.ready || e.Idle || p.Opening || p.FailedAttempts == 0 && reportsOpens(e) {
		return
	}
	c, seen := l.before.loops[p.Spec.Id], l.crashesOf(p)
	attempts := max(p.FailedAttempts, seen.attempts)
	if c.sinceWall != sinceWall(p) && l.next.at.Sub(l.before.at) > 2*lookEvery { // the outage may have ended unseen
		c.began = time.Time{}
	}
	c.sinceWall = sinceWall(p)
	if e.Leader == nil {
		if attempts > 0 && !c.began.IsZero() {
			l.next.loops[p.Spec.Id] = c
		}
		return
	}
	if _, followsOutage := l.before.stamps[sinceWall(p)]; attempts == 0 && !followsOutage {
		return
	}
	if c.issuedWall != p.IssuedWallNs {
		c.issuedWall, c.elected = p.IssuedWallNs, l.sinceLastLook(time.Duration(l.next.at.UnixNano()-p.IssuedWallNs).Abs())
	}
	led := l.next.at.Sub(c.elected)
	if c.steady = led >= registry.SteadyAfter; c.steady || attempts == 0 && seen == (crashes{}) {
		c.began = time.Time{} // an outage that no failure began, such as a deployment, ends with the election
	} else if c.began.IsZero() {
		if c.began = l.beginningOf(p); seen.attempts > 0 && seen.began.Before(c.began) {
			c.began = seen.began
		}
	}
	l.next.loops[p.Spec.Id], l.next.waits = c, l.next.waits || !c.steady
	if length := c.elected.Sub(c.began); e.Cordoned || !registry.InCrashLoop(attempts, length, led) {
		e.Unserved, e.Outage = false, registry.Outage{}
	} else if !e.Unserved {
		e.Unserved, e.Outage = true, registry.Outage{SinceWall: c.began.UnixNano(), For: length, Failing: true, Attempts: attempts}
	}
}

// crashesOf returns the crashes that the watch has seen before a scope's latest vacancy.
func (l *Look) crashesOf(p *logpb.Scope) crashes {
	if l.crashes == nil {
		l.watch.mu.Lock()
		l.crashes = l.watch.failures.crashing()
		l.watch.mu.Unlock()
	}
	if seen := l.crashes[p.Spec.Id]; seen.lastWall == p.VacantSinceNs {
		return seen
	}
	return crashes{}
}

// reportsOpens reports whether a scope is a shard whose leader says when it has opened one. An open ends an outage.
func reportsOpens(e *registry.CensusEntry) bool {
	return e.Scope.Spec.Kind == core.KindShard && slices.ContainsFunc(e.Leader.GetStands(), (*logpb.Stand).GetReports)
}
