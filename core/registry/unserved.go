package registry

import (
	"cmp"
	"math"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
)

// This file records since when a scope has not been served, across leaderships that did not serve it. Monitoring and plans read
// that, but no election does. It is stored because a report leaves no record, and a reader in direct mode has no past.
//
// A shard whose leader reports is served from the report on. Other leaders never say that their work has begun, so they count as
// serving unless they fail one after another.

const (
	// steadyAfter is how long a leadership must last to end a crash loop. It is part of the protocol.
	steadyAfter = time.Minute
	// deadLockShown is how long a lock counts as an outage after its holder has died. [Registry.Apply] does not use it.
	deadLockShown = time.Hour
)

// Outage describes a scope that needs service and does not get it.
type Outage struct {
	SinceWall int64 // when it was last served, or first needed, in Unix nanoseconds
	// For leaves out the current leadership of a crash loop, which may be the one that lasts.
	For time.Duration
	// Failing is true if a load has failed in this time, or if the leaders keep crashing.
	Failing  bool
	Attempts uint32 // how many have failed; 0 before protocol 10
}

func unservedSince(p *logpb.Scope) int64 { return cmp.Or(p.UnservedSinceNs, p.VacantSinceNs) }

// endOutage makes the next outage begin with the next vacancy. Call edit before.
func (s *scope) endOutage() { s.UnservedSinceNs, s.FailedAttempts = 0, 0 }

func (g *Registry) countFailedAttempt(sc *scope) {
	if g.follows(outageClocks) && sc.FailedAttempts < math.MaxUint32 {
		sc.FailedAttempts++
	}
}

// trackOutage is called just before a leadership ends. failed means that the leader has died, or that its work has failed.
// Call edit before.
func (g *Registry) trackOutage(sc *scope, failed bool) {
	if !g.follows(outageClocks) || sc.orphaned() {
		return
	}
	lived := time.Duration(g.entry.WallNs - g.silence(sc.leader) - sc.IssuedWallNs)
	if !sc.Opening && (!failed || lived >= steadyAfter || sc.leader.reports(sc)) {
		sc.endOutage()
		return
	}
	// A first crash begins a new outage, unless it follows a long one.
	if sc.Opening || sc.FailedAttempts > 0 || time.Duration(sc.IssuedWallNs-unservedSince(sc.Scope)) >= steadyAfter {
		sc.UnservedSinceNs = unservedSince(sc.Scope)
	}
	// A standby that died together with the leader can be elected before it expires. It has attempted nothing.
	if failed && -lived < time.Duration(sc.leader.TtlNs/2) {
		g.countFailedAttempt(sc)
	}
}

// outageOf returns the outage of a scope that needs service, if it has one at wallNs.
func outageOf(p *logpb.Scope, wallNs int64) (o Outage, unserved bool) {
	since, until := unservedSince(p), wallNs
	if p.Leader != 0 && !p.Opening {
		until = p.IssuedWallNs
		if looping := p.FailedAttempts > 1 && time.Duration(until-since) >= steadyAfter; !looping || apart(wallNs, until) >= steadyAfter {
			return Outage{}, false
		}
	}
	return Outage{
		SinceWall: since, For: time.Duration(max(0, until-since)),
		Failing: p.OpenFailed || p.FailedAttempts > 0 && p.UnservedSinceNs != 0, Attempts: p.FailedAttempts,
	}, true
}

// Failing returns the outage of a scope whose leaders fail to serve it at wallNs, a time in Unix nanoseconds. It agrees with a [Census].
func (g *Registry) Failing(scope string, wallNs int64) (o Outage, failing bool) {
	sc := g.scopes[scope]
	if sc == nil || sc.cordoned || g.IdleAt(scope, wallNs) {
		return Outage{}, false
	}
	p := sc.Scope
	if sc.orphaned() {
		p = vacated(p, sc.leader.Session)
	}
	o, _ = outageOf(p, wallNs)
	return o, o.Failing
}

// vacated returns an orphan as monitoring sees it: vacant since its leader expired.
func vacated(orphan *logpb.Scope, leader *logpb.Session) *logpb.Scope {
	p := cloneScope(orphan)
	p.Leader, p.VacantSinceNs = 0, leader.Ended.GetWallNs()
	return p
}

// longDeadLock reports whether a scope is a lock whose holder died long before wallNs. It counts as idle unless somebody waits.
func longDeadLock(p *logpb.Scope, wallNs int64) bool {
	return p.Lock && p.Abandoned && wallNs != unknownWall && time.Duration(wallNs-p.VacantSinceNs) >= deadLockShown
}

// IdleAt is like [Registry.Idle], but includes an undeclared lock whose holder died an hour or more before wallNs, a time in
// Unix nanoseconds, unless a session waits for it.
func (g *Registry) IdleAt(scope string, wallNs int64) bool {
	sc := g.scopes[scope]
	return g.Idle(scope) || sc != nil && longDeadLock(sc.Scope, wallNs) && g.demand.named[scope] == 0
}
