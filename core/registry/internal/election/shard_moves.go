package election

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// This file decides whether a shard may begin to move to a successor, and which unopened shards may move.

func (g currentPolicy) Admits(m placement.Move, s *session, sc *scope, wallNs int64) bool {
	if m == placement.Assignment {
		return g.ReceiverFacts(s, sc, wallNs).Admits(m)
	}
	return g.WorkerFacts(s, sc, wallNs).Admits(m)
}

// ExceedsFirstStep reports whether a planned move comes too late, because a shutdown or a failover has used a new worker's room.
func (g *Elector) ExceedsFirstStep(c *logpb.Transfer, sc *scope) bool {
	s := g.Sessions[core.SessionID(c.ToSession)]
	return c.InStep && s != nil && g.IsPooled(sc) && !g.Policy().Admits(placement.Committed, s, sc, g.Entry.WallNs)
}

// takesAssigned reports whether a scope may begin to move to a session of its assignee.
func (g *Elector) takesAssigned(s *session, sc *scope, wallNs int64) bool {
	if !g.IsPooled(sc) {
		return !g.atPrepareLimit(s, sc)
	}
	return g.Policy().Admits(placement.Assignment, s, sc, wallNs)
}

// DrainWaits reports whether a drain leaves a scope alone until a successor has room for it.
func (g *Elector) DrainWaits(sc *scope, wallNs int64, successors func() *Ballot) bool {
	return !g.DrainsAtOnce(sc.LeaderSession) && g.Policy().AwaitsSuccessor(placement.Drain, sc, wallNs, successors)
}

func (g currentPolicy) AwaitsSuccessor(m placement.Move, sc *scope, wallNs int64, successors func() *Ballot) bool {
	if g.Preparers+g.Reporters == 0 || !g.IsPooled(sc) || !g.CanMove(sc) {
		return false
	}
	s := successors().bestSuccessor(sc, sc.CannotSucceed)
	return s != nil && !g.WorkerFacts(s, sc, wallNs).Admits(m)
}

// DrainsInSteps reports whether a handover request belongs to a drain that must name its successor.
func (g *Elector) DrainsInSteps(s *session, sc *scope, handover *logpb.Ask) bool {
	return handover.Reason == core.AskDrain && g.Policy().drainNamesSuccessor(s, sc)
}

func (g currentPolicy) drainNamesSuccessor(s *session, sc *scope) bool {
	return g.IsPooled(sc) && g.successorPool(sc, g.Entry.WallNs, sc.CannotSucceed).DrainNames(g.WorkerFacts(s, sc, g.Entry.WallNs))
}

func (g currentPolicy) KeepsLoading(sc *scope) bool {
	return sc.Opening && g.IsPooled(sc) && g.WorkerFacts(sc.LeaderSession, sc, sc.IssuedWallNs).KeepsLoading()
}

// Surplus returns how many unopened shards like sc its leader may release, including those that are moving already.
func (g *Elector) Surplus(sc *scope, r *Roster) int {
	p := g.PoolOf(sc, sc.IssuedWallNs, r, Nobody)
	return p.Surplus(p.WorkerFacts(sc.LeaderSession))
}

// MayBeSurplus reports whether the leader of an unopened pooled shard may release any such shard. The plan chooses which.
func (g *Elector) MayBeSurplus(sc *scope) bool {
	return g.Follows(rule.SurplusLoadsMove) && g.Surplus(sc, &Roster{}) > 0
}
