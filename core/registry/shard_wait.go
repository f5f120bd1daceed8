package registry

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// While all candidates of a vacant shard are new, more are probably starting, and the first must not get every shard. The shard
// then waits, but has one deadline, which no candidate that comes or goes can move.

const (
	// firstVacancies is how many shards a process takes in the first second of a cold start. It doubles every second.
	firstVacancies = 8
	// expiryCredit shortens the wait of a shard that has already waited for its leader's lease.
	expiryCredit = time.Second
	// deadlineLasts is how long a missed deadline stays. After that the shard has long had no candidate, and may wait again.
	deadlineLasts = 30 * time.Second
)

// waits reports whether a shard stays vacant for now, although s has won its election.
func (b *ballot) waits(sc *scope, s *session) bool {
	g := b.g
	if !g.pooled(sc) || !g.isNew(s, core.ColdStart, b.wallNs) || s.Resumed && sc.ownedBy(s) {
		return false
	}
	// If one former owner is back, the others are probably on their way.
	expected := (s.regained > 0 || s.Resumed) && g.missesOwner(sc)
	earned := !s.reports(sc) || g.shareOf(s, sc).pending() < firstVacancies || g.admit(s, sc, b.wallNs).more > 0
	if !expected && earned && s.shards < firstVacancies<<(age(s.Session, b.wallNs)/time.Second) {
		return false
	}
	return b.mayWait(sc)
}

// mayWait reports whether all responsive candidates of a shard are new, and its deadline has not passed.
func (b *ballot) mayWait(sc *scope) bool {
	g, waited := b.g, time.Duration(b.wallNs-sc.WaitingSinceNs)
	overdue := sc.hasDeadline(b.wallNs) && (waited >= core.ColdStart || waited <= -time.Second) // or the clock was set back
	return !b.handover && !overdue && !g.canBeLed(sc, func(x *session) bool { return x.Noted || g.isNew(x, core.ColdStart, b.wallNs) })
}

func (s *scope) hasDeadline(wallNs int64) bool {
	return s.WaitingSinceNs != 0 && apart(wallNs, s.WaitingSinceNs) < deadlineLasts
}

// lacksDeadline reports whether a vacant shard needs an election even if it is going to wait, because that sets its deadline.
func (g *Registry) lacksDeadline(sc *scope, wallNs int64) bool {
	return g.follows(vacancyDeadlines) && !sc.hasDeadline(wallNs)
}

// setDeadline is called when a shard waits. The wait counts from when the first of its new candidates joined, so that it includes
// a formation.
func (g *Registry) setDeadline(sc *scope) {
	now := g.entry.WallNs
	if !g.lacksDeadline(sc, now) {
		return
	}
	var waited time.Duration
	if g.command.GetKeeper() != nil {
		waited = expiryCredit
	}
	for _, l := range g.slates.selecting(sc) {
		for _, x := range l.stands {
			if d := age(x.session.Session, now); d < core.ColdStart {
				waited = max(waited, d)
			}
		}
	}
	g.edit(sc)
	sc.WaitingSinceNs = now - int64(waited)
}

// awaitsResponse reports whether a shard has no responsive candidate. When all workers die, each expiry would otherwise pass
// its shards to the other dead ones.
func (g *Registry) awaitsResponse(sc *scope) bool {
	return g.follows(shardsAwaitResponse) && g.pooled(sc) && !g.canBeLed(sc, unresponsive)
}

// respondsAgain has the registrar look for the shards that have waited for a response.
func (g *Registry) respondsAgain() {
	if g.follows(shardsAwaitResponse) && len(g.vacant.with(trait{traitKind, core.KindShard})) > 0 {
		g.outcome.Unfilled = true
	}
}
