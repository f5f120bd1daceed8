package registry

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
)

// This file asks package placement which shards rebalancing and assignments may move, and where.

// NextStep returns the first n moves of a plan that their successors can take at wallNs, a time in Unix nanoseconds. The plan
// must come from [Registry.PlanMovesAt] at the current revision.
func (g *Registry) NextStep(plan []*logpb.Transfer, n int, wallNs int64) (moves []*logpb.Transfer) {
	if !g.follows(placementPolicy) {
		return g.nextStepV8(plan, n, wallNs)
	}
	taken := loads{}
	for _, m := range plan {
		if s, sc := g.sessions[core.SessionID(m.ToSession)], g.scopes[m.Scope]; len(moves) < n && g.hasRoom(s, sc, wallNs, taken) {
			m = shallowClone(m)
			m.InStep = g.pooled(sc)
			moves = append(moves, m)
			taken.add(s, sc, 1)
		}
	}
	return moves
}

// exceedsFirstStep reports whether a planned move comes too late, because a shutdown or a failover has used a new worker's room.
func (g *Registry) exceedsFirstStep(c *logpb.Transfer, sc *scope) bool {
	s := g.sessions[core.SessionID(c.ToSession)]
	if !c.InStep || s == nil || !g.byPolicy(sc) {
		return false
	}
	w := g.worker(s, sc, g.entry.WallNs)
	room, _ := w.Step()
	return room <= 0 && w.OnTrial()
}

// hasRoom reports whether a scope may begin to move to a session, beside the moves that are about to start.
func (g *Registry) hasRoom(s *session, sc *scope, wallNs int64, starting loads) bool {
	if !g.pooled(sc) {
		return true
	}
	if !g.follows(placementPolicy) {
		return g.admit(s, sc, wallNs).more > 0
	}
	w, all := g.receiving(s, sc, wallNs), starting[loadKey{session: s}]
	w.Incoming, w.Arriving, w.Preparing = w.Incoming+starting[loadKey{s, sc.set}], w.Arriving+all, w.Preparing+all
	room, _ := w.Room()
	return room > 0
}

// HeldBack says why a session's reports admit no further shard like scope at wallNs, a time in Unix nanoseconds. It is empty
// if they admit one, or if the session reports nothing.
func (g *Registry) HeldBack(id core.SessionID, scope string, wallNs int64) Obstacle {
	if s, sc := g.sessions[id], g.scopes[scope]; s != nil && sc != nil {
		return g.heldBack(s, sc, wallNs)
	}
	return ""
}

func (g *Registry) heldBack(s *session, sc *scope, wallNs int64) Obstacle {
	if !g.follows(placementPolicy) {
		return g.heldBackV8(s, sc, wallNs)
	}
	if room, why := g.worker(s, sc, wallNs).Room(); room <= 0 && g.onReports(s, sc) {
		return Obstacle(why)
	}
	return ""
}

// onReports reports whether a session's reports decide its admission for a scope.
func (g *Registry) onReports(s *session, sc *scope) bool { return s.reports(sc) && g.pooled(sc) }

// keepsLoading reports whether rebalancing must not interrupt the load of a shard.
func (g *Registry) keepsLoading(sc *scope) bool {
	return sc.Opening && g.byPolicy(sc) && g.worker(sc.leader, sc, sc.IssuedWallNs).KeepsLoading()
}

// takesWholeShare reports whether an operator's rebalancing may move a scope to a session.
func (g *Registry) takesWholeShare(s *session, sc *scope, wallNs int64) bool {
	if !g.follows(placementPolicy) {
		return g.admit(s, sc, wallNs).standing <= untried
	}
	return !g.pooled(sc) || g.worker(s, sc, wallNs).TakesWholeShare()
}

// withoutBlocked removes the moves that would keep the registrar from looking at other scopes for as long as a worker hangs. It also
// removes those that only make room for shards at a worker that has failed to prepare, or they would be undone after each try.
func (g *Registry) withoutBlocked(plan []*logpb.Transfer, wallNs int64) []*logpb.Transfer {
	offered := map[uint64]bool{}
	for _, m := range plan {
		offered[m.ToSession] = offered[m.ToSession] || g.scopes[m.Scope].isShard()
	}
	return slices.DeleteFunc(plan, func(m *logpb.Transfer) bool {
		sc := g.scopes[m.Scope]
		if !sc.isShard() && sc.Spec.Placement == nil && sc.leader.FailedPrepares > 0 {
			return offered[sc.Leader] || g.incoming[sc.Leader] > 0
		}
		return g.byPolicy(sc) && g.worker(g.sessions[core.SessionID(m.ToSession)], sc, wallNs).Blocked()
	})
}

func (f unfit) poolOf(sc *scope) *pool { return f.g.poolOf(sc, f.wallNs, f.roster, nobody) }

// planLimit returns how many shards like sc one plan may give a reporting session.
func (f unfit) planLimit(s *session, sc *scope) int {
	if !f.g.follows(placementPolicy) {
		return f.g.planLimitV8(s, sc, f.wallNs)
	}
	p := f.poolOf(sc)
	return p.PlanLimit(p.worker(s))
}

// overloads reports whether a scope and the plan's other moves would give a session too large a share.
func (f unfit) overloads(s *session, sc *scope) bool {
	if !f.g.byPolicy(sc) {
		return false
	}
	p := f.poolOf(sc)
	w := p.worker(s)
	w.Incoming += f.shards[loadKey{s, sc.set}]
	return p.Overloads(w)
}

// retrying counts the failed shards that each session is loading. They will probably leave it again, so rebalancing must not
// move its open shards because of them.
func (g *Registry) retrying() loads {
	counts := loads{}
	for _, id := range core.SortedKeysWhere(g.opening, func(sc *scope) bool { return sc.OpenFailed && sc.Ask == nil && g.keepsLoading(sc) }) {
		counts.add(g.opening[id].leader, g.opening[id], 1)
	}
	return counts
}

// rescue plans moves of the shards that hung workers have beyond their first steps, and returns the other scopes.
func (f *forecast) rescue(scopes []*scope, failed unfit, move func(leadership)) []*scope {
	if !f.g.follows(placementPolicy) {
		return f.rescueV8(scopes, failed, move)
	}
	g, ballot, patience := f.g, f.ballot(), map[loadKey]time.Duration{}
	return slices.DeleteFunc(scopes, func(sc *scope) bool {
		key := loadKey{sc.leader, sc.set}
		if !sc.Opening || !g.pooled(sc) || g.shareOf(sc.leader, sc).opening+f.loads[key] <= placement.FirstStep {
			return false
		}
		p := failed.poolOf(sc)
		if _, known := patience[key]; !known {
			patience[key] = p.Patience(p.worker(sc.leader))
		}
		if sc.openingFor(f.wallNs) < patience[key] {
			return false
		}
		taker := ballot.best(sc, failed.orLeader(sc).or(func(s *session) bool { return p.worker(s).OnTrial() }))
		if taker.mayFollow() {
			f.loads.add(sc.leader, sc, -1)
			move(leadership{scope: sc, taker: taker})
		}
		return taker.mayFollow()
	})
}

// anyOnTrial reports whether the passing of time alone may change a plan.
func (g *Registry) anyOnTrial(wallNs int64) bool {
	return len(g.opening) > 0 || g.reporters > 0 && slices.ContainsFunc(g.state.Sessions, func(s *logpb.Session) bool {
		return g.process(g.sessions[core.SessionID(s.Id)], wallNs).PauseLeft() > 0
	})
}
