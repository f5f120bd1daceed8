package registry

import (
	"math"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// The steps by age limit what moves to a new process that reports nothing, and to any process before protocol 8. The times are
// wall times, which is harmless: they decide where a shard goes, but not whether it is safe to move it.

const (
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

// step returns how many more scopes like sc may begin to move to a session at wallNs: on probation, as many as it has served.
func (g *Registry) step(s *session, sc *scope, wallNs int64) int {
	if !g.pooled(sc) || s.shards >= provenShards || !g.isNew(s, core.Probation, wallNs) {
		return core.MaxLeads
	}
	served := len(core.SortedKeysWhere(s.leads, func(led *scope) bool { return led.isShard() && apart(wallNs, led.IssuedWallNs) >= servedAfter }))
	return served + max(served, firstMoves) - s.shards - g.incoming[s.Id]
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
