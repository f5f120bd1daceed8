package tables

import "github.com/omnirelay/leadership/core/registry/internal/rule"

// A session's capacity covers the shards that it leads and those that are being handed over to it, because preparing for a
// shard already takes memory. Every election and handover checks [Tables.IsFull], so nothing overrides a capacity.

// CountShard adds a led scope to the counts of its leader (sign 1), or subtracts it (sign -1).
func (s *Scope) CountShard(sign int) {
	if s.IsShard() {
		s.LeaderSession.Shards += sign
	}
	if s.FormerlyOwnedBy(s.LeaderSession) {
		s.LeaderSession.RegainedShards += sign
	}
}

// CapacityApplies reports whether a session has a capacity that applies to a scope.
func (g *Tables) CapacityApplies(s *Session, sc *Scope) bool {
	return s.Capacity > 0 && sc.IsShard() && g.Follows(rule.ShardCapacities)
}

// ExceedsCapacity reports whether a session lacks the room for more scopes, of which sc is one.
func (g *Tables) ExceedsCapacity(s *Session, sc *Scope, more int) bool {
	if !g.CapacityApplies(s, sc) {
		return false
	}
	if sc.ReceiverID() == s.Id {
		more--
	}
	return s.Shards+g.Incoming[s.Id]+more > s.Capacity
}

// IsFull reports whether a session has no room for a scope.
func (g *Tables) IsFull(s *Session, sc *Scope) bool {
	return len(s.Leads) >= g.MaxLeads || g.ExceedsCapacity(s, sc, 1)
}
