package registry

import (
	"cmp"

	"github.com/omnirelay/leadership/core"
)

// A session's capacity covers the shards that it leads and those that are being handed over to it, because preparing for a
// shard already takes memory. Every election and handover asks full, so nothing overrides a capacity.

func (s *scope) isShard() bool { return s.Spec.Kind == core.KindShard }

// countShard adds a led scope to the counts of its leader (sign 1), or subtracts it (sign -1).
func (s *scope) countShard(sign int) {
	if s.isShard() {
		s.leader.shards += sign
	}
	if s.ownedBy(s.leader) {
		s.leader.regained += sign
	}
}

// receiver returns the id of the session to which a shard is being handed over, or 0.
func (s *scope) receiver() uint64 {
	if !s.isShard() {
		return 0
	}
	return cmp.Or(s.Ask.GetPreparing(), s.Ask.GetToSession())
}

func (g *Registry) countIncoming(sc *scope, sign int) {
	if id := sc.receiver(); id != 0 {
		if s := g.sessions[core.SessionID(id)]; s != nil {
			s.editShare(sc.set, func(x *share) { x.incoming += sign })
		}
		if g.incoming[id] += sign; g.incoming[id] == 0 {
			delete(g.incoming, id)
		}
	}
}

// limits reports whether a session has a capacity that applies to a scope.
func (g *Registry) limits(s *session, sc *scope) bool {
	return s.capacity > 0 && sc.isShard() && g.follows(shardCapacities)
}

// exceedsCapacity reports whether a session lacks the room for more scopes, of which sc is one.
func (g *Registry) exceedsCapacity(s *session, sc *scope, more int) bool {
	if !g.limits(s, sc) {
		return false
	}
	if sc.receiver() == s.Id {
		more--
	}
	return s.shards+g.incoming[s.Id]+more > s.capacity
}

// full reports whether a session has no room for a scope.
func (g *Registry) full(s *session, sc *scope) bool {
	return len(s.leads) >= g.mostLeads || g.exceedsCapacity(s, sc, 1)
}

// lacksRoomFor returns a candidate whose capacity keeps it from leading a scope, or nil.
func (g *Registry) lacksRoomFor(sc *scope) *session {
	for _, l := range g.slates.selecting(sc) {
		for _, x := range l.stands {
			if g.exceedsCapacity(x.session, sc, 1) && !sc.passesOver(x.session) {
				return x.session
			}
		}
	}
	return nil
}

// ShardsWithoutRoom counts the shards that are vacant because their candidates have reached their capacities.
func (g *Registry) ShardsWithoutRoom() (n int) {
	if g.limited == 0 {
		return 0
	}
	core.SortedKeysWhere(g.vacant.with(trait{traitKind, core.KindShard}), func(sc *scope) bool {
		if g.lacksRoomFor(sc) != nil && !g.canBeLed(sc, nobody) {
			n++
		}
		return false
	})
	return n
}
