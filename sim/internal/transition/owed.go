package transition

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

// Move is a handover that the registrar must start.
type Move struct {
	Scope    string
	Fence    uint64
	Why      string
	Property check.Property // that is broken if the handover does not start
}

// OwedMoves lists the handovers that assignments, drains and placements call for at a wall time, and that nothing
// prevents. rebalances says whether the registrar rebalances by itself.
func OwedMoves(at *State, wallNs int64, limits registry.Limits, rebalances bool) (moves []Move) {
	s := &Step{Before: at, After: at, WallNs: wallNs, Limits: limits}
	for _, sc := range at.Scopes {
		move := Move{Scope: sc.Spec.Id, Fence: sc.Fence, Property: check.MetPlacementProperty}
		switch {
		case !s.mayMove(sc):
			continue
		case s.owesAssignee(sc):
			move.Why, move.Property = "its assignee can lead it", check.MetAssignmentProperty
		case at.drained(at.leader(sc)) && !s.mayAwaitHeir(at, sc) && s.anyTaker(sc, func(x *logpb.Session) bool { return at.relieves(x, sc) }):
			move.Why = "its leader is drained, and another session can lead it"
		case rebalances && !at.keepsLoading(sc) && s.owesZone(sc):
			move.Why = "a stable session in a better zone can lead it"
		default:
			continue
		}
		moves = append(moves, move)
	}
	return moves
}

// mayMove reports whether the registrar may start a handover of a scope after the entry.
func (s *Step) mayMove(sc *logpb.Scope) bool {
	a := s.After
	return sc.Leader != 0 && !a.orphaned(sc) && sc.Ask == nil && !a.Forming && sc.Lease == nil && !held(sc.Hold.GetRetryAfter(), s.WallNs) &&
		!slices.ContainsFunc(a.Scopes, func(o *logpb.Scope) bool { return o.Leader == sc.Leader && o.Ask.GetFinal() })
}

// mayOptimize reports whether neither a job nor an operator keeps a scope where it is.
func (s *Step) mayOptimize(sc *logpb.Scope) bool {
	return s.mayMove(sc) && !s.After.runProtects(sc.Spec.Id) && !held(sc.Hold.GetRebalanceAfter(), s.WallNs)
}

// anyTaker reports whether such a session is responsive and can take a scope over.
func (s *Step) anyTaker(sc *logpb.Scope, such func(*logpb.Session) bool) bool {
	a := s.After
	return slices.ContainsFunc(a.Sessions, func(x *logpb.Session) bool {
		return x.Id != sc.Leader && !x.Noted && such(x) && a.eligible(x, sc) && !s.full(a.led[x.Id]+a.expected(x)) && s.hasRoom(a, x, sc)
	})
}

// expected counts the pending handovers to a session.
func (s *State) expected(x *logpb.Session) int {
	return lists.Count(s.Scopes, func(sc *logpb.Scope) bool {
		return sc.Ask != nil && (sc.Ask.ToMember == x.MemberId || sc.Ask.Preparing == x.Id)
	})
}

func (s *Step) owesAssignee(sc *logpb.Scope) bool {
	return s.After.unmet(sc) && s.mayOptimize(sc) && !s.After.drained(s.After.leader(sc)) &&
		s.anyTaker(sc, func(x *logpb.Session) bool {
			return isAssignee(x, sc.Assigned) && s.settled(x, sc.Assigned) && !s.After.busy(x) && s.mustReceive(x, sc)
		})
}

// settled reports whether an assignee that has lost its scope has waited long enough to get it back.
func (s *Step) settled(x *logpb.Session, a *logpb.Assigned) bool {
	if a.Losses == 0 {
		return true
	}
	wait := time.Second << min(a.Losses-1, 8)
	return time.Duration(s.WallNs-a.LostNs).Abs() >= wait && time.Duration(s.WallNs-x.ResponsiveSinceNs).Abs() >= wait
}

// owesZone reports whether rebalancing must move a scope to a zone that it prefers, or that leads less of its family.
func (s *Step) owesZone(sc *logpb.Scope) bool {
	a, p, leader := s.After, sc.Spec.Placement, s.After.leader(sc)
	if p == nil || sc.Assigned != nil || !s.mayOptimize(sc) || !a.eligible(leader, sc) || len(a.sessionsOf(sc.Spec.PreferredMember)) > 0 {
		return false
	}
	return s.anyTaker(sc, func(x *logpb.Session) bool {
		backsOff := slices.ContainsFunc(a.Scopes, func(o *logpb.Scope) bool { return slices.Contains(o.Rests, x.Id) })
		better := zoneRank(x, p) < zoneRank(leader, p) || noWorse(x, leader, sc) && s.spreadsBetter(x, sc)
		return better && stable(x, p, s.WallNs) && x.Id != sc.ResignedBy && !backsOff && !s.anyTaker(sc, func(x *logpb.Session) bool {
			return !s.mustReceive(x, sc)
		})
	})
}

// spreadsBetter reports whether moving a scope to a session would spread its family more evenly, and none of them is moving.
func (s *Step) spreadsBetter(x *logpb.Session, sc *logpb.Scope) bool {
	p, leader := sc.Spec.Placement, s.After.leader(sc)
	if !p.Spread || slices.ContainsFunc(s.After.Scopes, func(o *logpb.Scope) bool { return o.Ask != nil && s.After.sameFamily(o.Spec, sc.Spec) }) {
		return false
	}
	c := s.contestAgainst(leader, sc)
	return c.familyIn(zoneName(x, p)) < c.familyIn(zoneName(leader, p))
}
