package registry

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
)

// This file asks package placement which shards rebalancing, assignments, drains and shutdowns may move, and where.

// NextStep returns the first n moves of a plan that their successors can take at wallNs, a time in Unix nanoseconds. It leaves
// out those that only make sense after a move that must wait. The plan must come from [Registry.PlanMovesAt] at the current revision.
func (g *Registry) NextStep(plan []*logpb.Transfer, n int, wallNs int64) (moves []*logpb.Transfer) {
	return g.policy().nextStep(plan, n, wallNs)
}

func (g currentPolicy) nextStep(plan []*logpb.Transfer, n int, wallNs int64) (moves []*logpb.Transfer) {
	if len(plan) == 0 {
		return nil
	}
	taken, r := loads{}, g.newReview(wallNs)
	for _, m := range plan {
		if s, sc := g.sessions[core.SessionID(m.ToSession)], g.scopes[m.Scope]; len(moves) < n && g.hasRoom(s, sc, wallNs, taken) && r.holds(sc, s) {
			r.start(sc, s)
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
	return c.InStep && s != nil && g.pooled(sc) && !g.policy().admits(placement.Committed, s, sc, g.entry.WallNs)
}

// hasRoom reports whether a scope may begin to move to a session, beside the moves that are about to start.
func (g currentPolicy) hasRoom(s *session, sc *scope, wallNs int64, starting loads) bool {
	if !g.pooled(sc) {
		return true
	}
	w, all := g.receiving(s, sc, wallNs), starting[loadKey{session: s}]
	w.Incoming, w.Arriving, w.Preparing = w.Incoming+starting[loadKey{s, sc.set}], w.Arriving+all, w.Preparing+all
	return w.Admits(placement.Proposed)
}

func (g currentPolicy) admits(m placement.Move, s *session, sc *scope, wallNs int64) bool {
	if m == placement.Assignment {
		return g.receiving(s, sc, wallNs).Admits(m)
	}
	return g.worker(s, sc, wallNs).Admits(m)
}

// takesAssigned reports whether a scope may begin to move to a session of its assignee.
func (g *Registry) takesAssigned(s *session, sc *scope, wallNs int64) bool {
	if !g.pooled(sc) {
		return !g.preparesEnough(s, sc)
	}
	return g.policy().admits(placement.Assignment, s, sc, wallNs)
}

// drainWaits reports whether a drain leaves a scope alone until a successor has room for it.
func (g *Registry) drainWaits(sc *scope, wallNs int64, heirs func() *ballot) bool {
	return !g.drainsAtOnce(sc.leader) && g.policy().awaitsHeir(placement.Drain, sc, wallNs, heirs)
}

// shutdownWaits is like drainWaits for a process that stops.
func (g *Registry) shutdownWaits(sc *scope) bool {
	return g.policy().awaitsHeir(placement.Shutdown, sc, g.entry.WallNs, g.heirsBallot)
}

func (g currentPolicy) awaitsHeir(m placement.Move, sc *scope, wallNs int64, heirs func() *ballot) bool {
	if g.preparers+g.reporters == 0 || !g.pooled(sc) || !g.canMove(sc) {
		return false
	}
	s := heirs().bestHeir(sc, sc.noHeir)
	return s != nil && !g.worker(s, sc, wallNs).Admits(m)
}

// drainsInSteps reports whether a request is that of a drain which must name its successor.
func (g *Registry) drainsInSteps(s *session, sc *scope, ask *logpb.Ask) bool {
	return ask.Reason == core.AskDrain && g.policy().drainNames(s, sc)
}

func (g currentPolicy) drainNames(s *session, sc *scope) bool {
	return g.pooled(sc) && g.heirsOf(sc, g.entry.WallNs, sc.noHeir).DrainNames(g.worker(s, sc, g.entry.WallNs))
}

// HeldBack says why a session's reports admit no further shard like scope at wallNs, a time in Unix nanoseconds. It is empty
// if they admit one, or if the session reports nothing.
func (g *Registry) HeldBack(id core.SessionID, scope string, wallNs int64) Obstacle {
	if s, sc := g.sessions[id], g.scopes[scope]; s != nil && sc != nil {
		return g.policy().heldBack(s, sc, wallNs)
	}
	return ""
}

func (g currentPolicy) heldBack(s *session, sc *scope, wallNs int64) Obstacle {
	if !g.pooled(sc) {
		return ""
	}
	return Obstacle(g.worker(s, sc, wallNs).HeldBack())
}

// onReports reports whether a session's reports decide its admission for a scope.
func (g *Registry) onReports(s *session, sc *scope) bool { return s.reports(sc) && g.pooled(sc) }

func (g currentPolicy) keepsLoading(sc *scope) bool {
	return sc.Opening && g.pooled(sc) && g.worker(sc.leader, sc, sc.IssuedWallNs).KeepsLoading()
}

// takesWholeShare reports whether an operator's rebalancing may move a scope to a session.
func (g *Registry) takesWholeShare(s *session, sc *scope, wallNs int64) bool {
	return !g.pooled(sc) || g.policy().admits(placement.Manual, s, sc, wallNs)
}

// withoutBlocked removes the moves that would keep the registrar from looking at other scopes for as long as a worker hangs. It also
// removes those that only make room for shards at a worker that has failed to prepare, or they would be undone after each try.
func (g *Registry) withoutBlocked(plan []*logpb.Transfer, wallNs int64) []*logpb.Transfer {
	offered := map[uint64]bool{}
	for _, m := range plan {
		offered[m.ToSession] = offered[m.ToSession] || g.scopes[m.Scope].isShard()
	}
	return g.withoutMoves(plan, wallNs, func(m *logpb.Transfer) bool {
		sc := g.scopes[m.Scope]
		if !sc.isShard() && sc.Spec.Placement == nil && sc.leader.FailedPrepares > 0 {
			return offered[sc.Leader] || g.incoming[sc.Leader] > 0
		}
		return g.pooled(sc) && !g.policy().admits(placement.Planned, g.sessions[core.SessionID(m.ToSession)], sc, wallNs)
	})
}

func (f unfit) poolOf(sc *scope) *pool { return f.g.poolOf(sc, f.wallNs, f.roster, nobody) }

func (currentPolicy) planLimit(f unfit, s *session, sc *scope) int {
	p := f.poolOf(sc)
	return p.PlanLimit(p.worker(s))
}

func (currentPolicy) overloads(f unfit, s *session, sc *scope) bool {
	p := f.poolOf(sc)
	w := p.worker(s)
	w.Incoming += f.shards[loadKey{s, sc.set}]
	return p.Overloads(w)
}

// needsRescue reports whether a hung worker has a shard beyond its first step.
func (f *forecast) needsRescue(sc *scope, failed unfit) bool {
	key := sc.shareKey()
	if !sc.Opening || !f.g.pooled(sc) || !placement.BeyondFirstStep(f.g.shareOf(sc.leader, sc).opening+f.loads[key]) {
		return false
	}
	if _, known := failed.patience[key]; !known {
		p := failed.poolOf(sc)
		failed.patience[key] = p.Patience(p.worker(sc.leader))
	}
	return sc.openingFor(f.wallNs) >= failed.patience[key]
}

func (currentPolicy) rescue(f *forecast, scopes []*scope, failed unfit, move func(leadership)) []*scope {
	ballot := f.ballot()
	return slices.DeleteFunc(scopes, func(sc *scope) bool {
		if !f.needsRescue(sc, failed) {
			return false
		}
		p := failed.poolOf(sc)
		taker := ballot.best(sc, failed.orLeader(sc).or(func(s *session) bool { return !p.worker(s).Admits(placement.Rescue) }))
		if taker.mayFollow() {
			f.loads.add(sc.leader, sc, -1)
			move(leadership{scope: sc, taker: taker})
		}
		return taker.mayFollow()
	})
}

// anyOnTrial reports whether the passing of time alone may change a plan.
func (g *Registry) anyOnTrial(wallNs int64) bool {
	return len(g.opening) > 0 || len(g.crashing(wallNs)) > 0 || g.reporters > 0 && slices.ContainsFunc(g.state.Sessions, func(s *logpb.Session) bool {
		return g.pauseLeft(g.sessions[core.SessionID(s.Id)], wallNs) > 0
	})
}
