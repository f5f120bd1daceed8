package registry

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
)

// This file asks package placement who may take a shard that is vacant, or whose leader is leaving.

func unresponsive(s *session) bool { return s.Noted }

// relief returns the sessions to pass over instead of the skipped ones, if the shard would overload the chosen session and
// another differs from that only in load. Otherwise it returns nil.
func (p *pool) relief(b *ballot, chosen *session) exclusion {
	if chosen == nil || !p.Overloads(p.worker(chosen)) {
		return nil
	}
	except := p.unable.or(func(s *session) bool { return !p.Relieves(p.worker(s)) })
	c, _ := p.g.candidacy(chosen, p.scope)
	c = b.rate(c, p.scope)
	if other := b.best(p.scope, except); other.session == nil || other.merit < c.merit || other.crowd > c.crowd {
		return nil
	}
	return except
}

// electorate returns the pool of a shard that needs a leader now.
func (b *ballot) electorate(sc *scope) *pool {
	p := b.g.poolOf(sc, b.wallNs, &b.roster, b.cannotWin(sc))
	p.Shard.Led, p.Shard.ColdStart, p.restarts = false, sc.leader == nil && b.mayWait(sc), b.avoided
	p.grades = b.roster.gradesFor(gradedShard{sc.set, p.Shard})
	return p
}

// cannotWin selects the session that an operator displaces and, in a fast failover, the one that has resigned the scope.
func (b *ballot) cannotWin(sc *scope) exclusion {
	return func(s *session) bool { return s == b.displaced || sc.leader != nil && s.Id == sc.ResignedBy }
}

func (g currentPolicy) chooseWorker(b *ballot, sc *scope) choice {
	if s := g.lapsedLeader(sc); s != nil {
		return choice{winner: s, basis: core.BasisFormerOwner}
	}
	p := b.electorate(sc)
	chosen := b.chooseExcept(sc, p.skips)
	if except := p.relief(b, chosen.winner); except != nil {
		return b.chooseExcept(sc, except)
	}
	return chosen
}

func (g currentPolicy) leavesToOthers(s *session, sc *scope, wallNs int64) bool {
	return g.worker(s, sc, wallNs).LeavesToOthers(g.missesOwner(sc))
}

// regains is true only for the newest session with the former owner's name.
func (g currentPolicy) regains(s *session, sc *scope, wallNs int64) bool {
	return sc.ownedBy(s) && g.worker(s, sc, wallNs).Regains() && g.formerOwner(sc) == s
}

// afterLapse reports whether a pooled shard returns to the leader that has released it for a late renewal, and whether its load has failed.
func (b *ballot) afterLapse(sc *scope) (returns, failed bool) {
	p := b.g.poolOf(sc, b.wallNs, &b.roster, nobody)
	return p.AfterLapse(placement.Lapse{
		Repeated: sc.Returned, SinceFirst: apart(b.wallNs, sc.VacantSinceNs), Open: !sc.Opening, Moving: sc.Ask != nil, Unresponsive: len(p.roster.silent),
	})
}

func (g currentPolicy) skippedBy(b *ballot, sc *scope) exclusion {
	if g.pooled(sc) {
		return b.electorate(sc).skips
	}
	return nobody
}

func (g currentPolicy) skipped(sc *scope, except exclusion) exclusion {
	if g.pooled(sc) {
		return g.poolOf(sc, g.entry.GetWallNs(), &roster{}, except).skips
	}
	return nobody
}

// dropsSuccessor reports whether a scope that has been released holds an election instead of going to its handover's successor.
func (g *Registry) dropsSuccessor(s *session, sc *scope, asked *logpb.Ask) bool {
	switch {
	case asked.Named:
		return false
	case s.Id != asked.ToSession:
		return g.policy().skipped(sc, nobody)(s)
	}
	return g.policy().dropsHeir(s, sc, asked)
}

func (g currentPolicy) dropsHeir(s *session, sc *scope, asked *logpb.Ask) bool {
	if !s.Unprepared || !g.pooled(sc) { // most handovers need no roster
		return false
	}
	p := g.poolOf(sc, g.entry.WallNs, &roster{}, nobody)
	return p.Drops(p.worker(s), asked.Preparing == 0 && !asked.Final)
}

func (g currentPolicy) chooseHeir(sc *scope) *session {
	switch {
	case g.canMove(sc):
		return g.heirsBallot().bestHeir(sc, sc.noHeir)
	case !g.state.Forming: // a process of the leader's own member
		return g.heirsBallot().bestHeir(sc, func(x *session) bool { return x == sc.leader || x.Noted })
	}
	return nil
}

// candidatesChanged discards the ballot for successors, which does not notice the change.
func (g currentPolicy) candidatesChanged() { g.heirs = nil }

// heirsOf returns the pool of a led shard. The ballot for successors outlasts commands, so it cannot keep a roster.
func (g *Registry) heirsOf(sc *scope, wallNs int64, except exclusion) *pool {
	p := g.poolOf(sc, wallNs, &roster{}, except)
	p.Shard.CanWait = g.draining(sc.leader) && !g.drainsAtOnce(sc.leader) && !sc.Leaving
	return p
}

// bestHeir returns the session outside except that should take a led scope over, or nil.
func (b *ballot) bestHeir(sc *scope, except exclusion) *session {
	if !b.g.pooled(sc) {
		return b.best(sc, except).session
	}
	p := b.g.heirsOf(sc, b.wallNs, except)
	s := b.best(sc, except.or(p.skips)).session
	if instead := p.relief(b, s); instead != nil {
		return b.best(sc, instead).session
	}
	return s
}
