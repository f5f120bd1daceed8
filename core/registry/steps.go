package registry

import (
	"math"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A new process takes shards in steps. A vacant shard is urgent, so it waits only while all its candidates are new, and at most
// for [core.ColdStart]. A shard that has a leader can wait until the process has served its earlier ones. The times are wall
// times, which is harmless: they decide where a shard goes, but not whether it is safe to move it.

const (
	// firstVacancies is how many shards a process takes in the first second of a cold start. It doubles every second.
	firstVacancies = 8
	// firstMoves is how many shards move to a process on probation before it has served one.
	firstMoves = 2
	// servedAfter is how long a process must lead a shard before that enlarges its next step.
	servedAfter = 1500 * time.Millisecond
	// provenShards is the number of shards that ends a probation early.
	provenShards = 32
)

// pooled reports whether a scope is a shard for which sessions campaign only by kind or labels. A job never is.
func (g *Registry) pooled(sc *scope) bool {
	return sc.isShard() && g.follows(shardsInSteps) && g.demand.named[sc.Spec.Id] == 0
}

// beginSteps records that a session joins: at its first candidacy for more than one scope. Call editSession before.
func (g *Registry) beginSteps(s *session, stands []*logpb.Stand) {
	if g.follows(shardsInSteps) && s.JoinedNs == 0 && slices.ContainsFunc(stands, func(st *logpb.Stand) bool { return st.Selector.GetId() == "" }) {
		s.JoinedNs = g.entry.WallNs
	}
}

// age returns how long ago a session joined. A clock that is behind prolongs its steps by at most a second.
func age(s *logpb.Session, wallNs int64) time.Duration {
	if d := time.Duration(wallNs - s.JoinedNs); s.JoinedNs != 0 && d > -time.Second {
		return max(d, 0)
	}
	return math.MaxInt64
}

// isNew reports whether a session joined less than d before wallNs. A node's own member does no work, so it is never new.
func (g *Registry) isNew(s *session, d time.Duration, wallNs int64) bool {
	return age(s.Session, wallNs) < d && (s.Process != s.MemberId || g.NodeNamed(s.MemberId) == nil)
}

// waits reports whether a shard stays vacant for now, although s has won its election.
func (b *ballot) waits(sc *scope, s *session) bool {
	g := b.g
	if b.handover || !g.pooled(sc) || !g.isNew(s, core.ColdStart, b.wallNs) || s.Resumed && sc.ownedBy(s) {
		return false
	}
	// If one former owner is back, the others are probably on their way.
	expected := (s.regained > 0 || s.Resumed) && g.missesOwner(sc)
	if !expected && s.shards < firstVacancies<<(age(s.Session, b.wallNs)/time.Second) {
		return false
	}
	return !g.canBeLed(sc, func(x *session) bool { return x.Noted || g.isNew(x, core.ColdStart, b.wallNs) })
}

// step returns how many more scopes like sc may begin to move to a session at wallNs: on probation, as many as it has served.
func (g *Registry) step(s *session, sc *scope, wallNs int64) int {
	if !g.pooled(sc) || s.shards >= provenShards || !g.isNew(s, core.Probation, wallNs) {
		return core.MaxLeads
	}
	served := len(core.SortedKeysWhere(s.leads, func(led *scope) bool { return led.isShard() && apart(wallNs, led.IssuedWallNs) >= servedAfter }))
	return served + max(served, firstMoves) - s.shards - g.incoming[s.Id]
}

// mayPrepare returns for how many more scopes like sc a session may be asked to prepare now.
func (g *Registry) mayPrepare(s *session, sc *scope) int {
	if !s.Prepares || !g.pooled(sc) {
		return core.MaxLeads
	}
	return max(core.MaxAssignedPrepares, s.shards/4) - len(s.preparing)
}

func (g *Registry) busy(s *session, sc *scope) bool { return g.mayPrepare(s, sc) <= 0 }

// heirsAreBusy reports whether a led scope has successors, all of which must first prepare for other scopes.
func (g *Registry) heirsAreBusy(sc *scope) bool {
	return g.preparers > 0 && g.canMove(sc) && !g.canMoveExcept(sc, func(x *session) bool { return sc.noHeir(x) || g.busy(x, sc) })
}

// NextStep returns the first n moves of a plan that their successors can take at wallNs, a time in Unix nanoseconds. The plan
// must come from [Registry.PlanMovesAt] at the current revision.
func (g *Registry) NextStep(plan []*logpb.Transfer, n int, wallNs int64) (moves []*logpb.Transfer) {
	taken := map[*session]int{}
	for _, m := range plan {
		s, sc := g.sessions[core.SessionID(m.ToSession)], g.scopes[m.Scope]
		if len(moves) < n && taken[s] < min(g.step(s, sc, wallNs), g.mayPrepare(s, sc)) && !g.awaitsOwnShards(s, sc, wallNs) {
			moves = append(moves, m)
			taken[s]++
		}
	}
	return moves
}

// nextLives selects the sessions that may be restarts of an expired session's process, if that died on probation. They lead
// least, so a process that keeps crashing would otherwise inherit its own shards for ever. It returns nil if it lived longer.
func nextLives(expired *session, wallNs int64) exclusion {
	ttl := time.Duration(expired.TtlNs)
	if age(expired.Session, wallNs) >= core.Probation+ttl {
		return nil
	}
	return func(s *session) bool { return s.Id > expired.Id && !s.Resumed && age(s.Session, wallNs) < ttl }
}

// avoidedFor returns the sessions that the election for a scope passes over, because another can take it. A process that is
// just back from an outage leads least, but needs its room for its own shards.
func (b *ballot) avoidedFor(sc *scope) exclusion {
	if !b.g.pooled(sc) {
		return nobody
	}
	foreign := b.g.missesOwner(sc)
	avoided := func(s *session) bool { return foreign && b.justResumed(s) || b.avoided != nil && b.avoided(s) }
	if b.g.canBeLed(sc, func(s *session) bool { return s.Noted || avoided(s) }) {
		return avoided
	}
	return nobody
}
