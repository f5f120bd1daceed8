package transition

import (
	"slices"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

// This file says when a drain or a shutdown must wait for its successors, and when it may.

// preparesMost reports whether a shard must wait until a session has prepared for other scopes.
func (s *State) preparesMost(x *logpb.Session, sc *logpb.Scope) bool {
	return x.Prepares && s.pooled(sc) && lists.Count(s.Scopes, func(o *logpb.Scope) bool { return o.Ask.GetPreparing() == x.Id }) >=
		max(8, s.countShards(func(o *logpb.Scope) bool { return o.Leader == x.Id })/4)
}

// heirs lists the sessions that can take a scope over.
func (s *Step) heirs(at *State, sc *logpb.Scope) (all []*logpb.Session) {
	for _, x := range at.Sessions {
		if !at.Forming && !x.Noted && at.relieves(x, sc) && at.eligible(x, sc) && s.hasRoom(at, x, sc) {
			all = append(all, x)
		}
	}
	return all
}

// mayAwaitPrepare reports whether a successor is busy preparing, and the shard may need that one.
func (s *Step) mayAwaitPrepare(at *State, sc *logpb.Scope) bool {
	heirs := s.heirs(at, sc)
	return slices.ContainsFunc(heirs, func(x *logpb.Session) bool { return at.preparesMost(x, sc) }) &&
		(!slices.ContainsFunc(heirs, func(x *logpb.Session) bool { return s.healthyAt(at, x, sc) && !at.preparesMost(x, sc) }) ||
			slices.ContainsFunc(heirs, func(x *logpb.Session) bool { return at.atLimit(x, sc, s.holdingAt(at, x, sc).all()) }))
}

// mayAwaitHeir reports whether a drain may leave a shard where it is. Up to a third of the workers cannot hold it up by hanging.
func (s *Step) mayAwaitHeir(at *State, sc *logpb.Scope) bool {
	heirs, doubtful := s.heirs(at, sc), func(x *logpb.Session) bool { return !s.healthyAt(at, x, sc) }
	n := lists.Count(heirs, doubtful)
	return n > 0 && (n == len(heirs) || at.overAThird(sc, doubtful) || slices.ContainsFunc(heirs, at.hasPredecessor)) || s.mayAwaitPrepare(at, sc)
}

// drainLacksRoom reports whether a drain must not ask for a shard before the entry, or was free not to and has been refused.
func (s *Step) drainLacksRoom(sc *logpb.Scope) bool {
	b := s.Before
	heirs := s.heirs(b, sc)
	if !b.pooled(sc) || b.drainWithin(b.leader(sc)) != nil {
		return b.isShard(sc) && len(heirs) == 0
	}
	return s.code() != "" && s.mayAwaitHeir(b, sc) || !slices.ContainsFunc(heirs, func(x *logpb.Session) bool {
		return !b.preparesMost(x, sc) && (!reports(x, sc) || !s.paused(x)) && !hadFirstStep(x, sc, s.holdingAt(b, x, sc))
	})
}

// drainMayWait reports whether the successors of a scope, or of an earlier one of its leader, may lack room after the entry.
func (s *Step) drainMayWait(sc *logpb.Scope) bool {
	return len(s.heirs(s.After, sc)) == 0 || s.queued(sc, s.mayAwaitHeir)
}

// queued reports whether a scope, or an earlier one of its leader, waits after the entry.
func (s *Step) queued(sc *logpb.Scope, waits func(*State, *logpb.Scope) bool) bool {
	return slices.ContainsFunc(s.After.Scopes, func(o *logpb.Scope) bool {
		return o.Leader == sc.Leader && o.Ask == nil && o.Spec.Id <= sc.Spec.Id && waits(s.After, o)
	})
}
