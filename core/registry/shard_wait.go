package registry

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
)

// This file keeps a shard vacant during a cold start, and while all its candidates are unresponsive.

// waits reports whether a shard stays vacant for now, although s has won its election.
func (b *ballot) waits(sc *scope, s *session) bool {
	return b.g.pooled(sc) && b.mayWait(sc) && b.g.policy().leavesToOthers(s, sc, b.wallNs)
}

// mayWait reports whether all responsive candidates of a shard are new, and its deadline has not passed.
func (b *ballot) mayWait(sc *scope) bool {
	return !b.handover && !sc.overdue(b.wallNs) && !b.g.canBeLed(sc, func(x *session) bool { return x.Noted || b.g.starting(x, b.wallNs) })
}

func (g *Registry) starting(s *session, wallNs int64) bool {
	return placement.Starting(age(s.Session, wallNs), g.isNode(s))
}

func (s *scope) overdue(wallNs int64) bool { return placement.Overdue(s.waited(wallNs)) }

// waited returns for how long a shard has waited for more candidates. It is negative if the clock was set back.
func (s *scope) waited(wallNs int64) time.Duration {
	if s.WaitingSinceNs == 0 {
		return placement.Never
	}
	return time.Duration(wallNs - s.WaitingSinceNs)
}

// lacksDeadline reports whether a vacant shard needs an election even if it is going to wait, because that sets its deadline.
func (g *Registry) lacksDeadline(sc *scope, wallNs int64) bool {
	return g.follows(vacancyDeadlines) && !placement.HasDeadline(sc.waited(wallNs))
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
		waited = placement.ExpiryCredit
	}
	for _, l := range g.slates.selecting(sc) {
		for _, x := range l.stands {
			if d := age(x.session.Session, now); placement.Starting(d, false) {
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
