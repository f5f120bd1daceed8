package election

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file asks package placement who may take a shard that is vacant, or whose leader is leaving. It also keeps a shard
// vacant during a cold start, while all its candidates are unresponsive, and until its next retry.

// avoidOverload returns the sessions to pass over instead of the skipped ones, if the shard would overload the chosen session and
// another session differs from it only in load. Otherwise it returns nil.
func (p *Pool) avoidOverload(b *Ballot, chosen *session) Exclusion {
	if chosen == nil || !p.Overloads(p.WorkerFacts(chosen)) {
		return nil
	}
	except := p.unable.Or(func(s *session) bool { return !p.Relieves(p.WorkerFacts(s)) })
	c, _ := p.g.CampaigningCandidate(chosen, p.scope)
	c = b.WithZoneScore(c, p.scope)
	if other := b.Best(p.scope, except); other.Session == nil || other.Score < c.Score || other.ZoneLoad > c.ZoneLoad {
		return nil
	}
	return except
}

// ElectionPool returns the pool of a shard that needs a leader now.
func (b *Ballot) ElectionPool(sc *scope) *Pool {
	p := b.g.PoolOf(sc, b.WallNs, &b.Roster, b.cannotWin(sc))
	p.Shard.Led, p.Shard.ColdStart, p.restarts = false, sc.LeaderSession == nil && b.MayWait(sc), b.Avoided
	p.grades = b.Roster.gradesFor(gradedShard{sc.Set, p.Shard})
	return p
}

// cannotWin selects the session that an operator displaces and, in a fast failover, the one that has resigned the scope.
func (b *Ballot) cannotWin(sc *scope) Exclusion {
	return func(s *session) bool { return s == b.Displaced || sc.LeaderSession != nil && s.Id == sc.ResignedBy }
}

func (g currentPolicy) chooseWorker(b *Ballot, sc *scope) Choice {
	if s := g.lapsedLeader(sc); s != nil {
		return Choice{Winner: s, Basis: core.BasisFormerOwner}
	}
	p := b.ElectionPool(sc)
	chosen := b.chooseExcept(sc, p.skips)
	if except := p.avoidOverload(b, chosen.Winner); except != nil {
		return b.chooseExcept(sc, except)
	}
	return chosen
}

func (g currentPolicy) leavesToOthers(s *session, sc *scope, wallNs int64) bool {
	return g.WorkerFacts(s, sc, wallNs).LeavesToOthers(g.missesOwner(sc))
}

// regains is true only for the newest session with the former owner's name.
func (g currentPolicy) regains(s *session, sc *scope, wallNs int64) bool {
	return sc.FormerlyOwnedBy(s) && g.WorkerFacts(s, sc, wallNs).Regains() && g.FormerOwner(sc) == s
}

// AfterLapse reports whether a pooled shard returns to the leader that has released it for a late renewal, and whether its load has failed.
func (b *Ballot) AfterLapse(sc *scope) (returns, failed bool) {
	p := b.g.PoolOf(sc, b.WallNs, &b.Roster, Nobody)
	return p.AfterLapse(placement.Lapse{
		Repeated: sc.Returned, SinceFirst: tables.TimeBetween(b.WallNs, sc.VacantSinceNs), Open: !sc.Opening, Moving: sc.Ask != nil, Unresponsive: len(p.roster.unresponsive),
	})
}

func (g currentPolicy) SkippedBy(b *Ballot, sc *scope) Exclusion {
	if g.IsPooled(sc) {
		return b.ElectionPool(sc).skips
	}
	return Nobody
}

func (g currentPolicy) skipped(sc *scope, except Exclusion) Exclusion {
	if g.IsPooled(sc) {
		return g.PoolOf(sc, g.Entry.GetWallNs(), &Roster{}, except).skips
	}
	return Nobody
}

func (g currentPolicy) dropsChosenSuccessor(s *session, sc *scope, handover *logpb.Ask) bool {
	if !s.Unprepared || !g.IsPooled(sc) { // most handovers need no roster
		return false
	}
	p := g.PoolOf(sc, g.Entry.WallNs, &Roster{}, Nobody)
	return p.Drops(p.WorkerFacts(s), handover.Preparing == 0 && !handover.Final)
}

func (g currentPolicy) ChooseSuccessor(sc *scope, successors func() *Ballot) *session {
	switch {
	case g.CanMove(sc):
		return successors().bestSuccessor(sc, sc.CannotSucceed)
	case !g.State.Forming: // a process of the leader's own member
		return successors().bestSuccessor(sc, func(x *session) bool { return x == sc.LeaderSession || x.Noted })
	}
	return nil
}

// successorPool returns the pool of a led shard. The ballot for successors outlasts commands, so it cannot keep a roster.
func (g *Elector) successorPool(sc *scope, wallNs int64, except Exclusion) *Pool {
	p := g.PoolOf(sc, wallNs, &Roster{}, except)
	p.Shard.CanWait = g.IsDraining(sc.LeaderSession) && !g.DrainsAtOnce(sc.LeaderSession) && !sc.Leaving
	return p
}

// bestSuccessor returns the session outside except that should take a led scope over, or nil.
func (b *Ballot) bestSuccessor(sc *scope, except Exclusion) *session {
	if !b.g.IsPooled(sc) {
		return b.Best(sc, except).Session
	}
	p := b.g.successorPool(sc, b.WallNs, except)
	s := b.Best(sc, except.Or(p.skips)).Session
	if instead := p.avoidOverload(b, s); instead != nil {
		return b.Best(sc, instead).Session
	}
	return s
}

// lapsedLeader returns the session to which a vacant shard returns, or nil if there is none or it cannot take the shard now. Loads
// are not compared, because the other workers may be waiting for their own shards.
func (g *Elector) lapsedLeader(sc *scope) *session {
	if s := g.Sessions[core.SessionID(sc.ReturnsTo)]; s != nil && !s.Noted {
		if _, may := g.CandidateFor(s, sc); may {
			return s
		}
	}
	return nil
}

// StaysVacant reports whether a shard stays vacant for now, although s has won its election.
func (b *Ballot) StaysVacant(sc *scope, s *session) bool {
	return b.g.IsPooled(sc) && b.MayWait(sc) && b.g.Policy().leavesToOthers(s, sc, b.WallNs)
}

// MayWait reports whether all responsive candidates of a shard are new, and its deadline has not passed.
func (b *Ballot) MayWait(sc *scope) bool {
	if b.AfterResignation || WaitIsOver(sc, b.WallNs) {
		return false
	}
	return b.allAreStarting(sc) || !b.g.HasEligibleCandidate(sc, func(x *session) bool { return x.Noted || b.g.IsStarting(x, b.WallNs) })
}

// allAreStarting spares each shard of a cold start a pass over all workers. It is false if the roster keeps no grades.
func (b *Ballot) allAreStarting(sc *scope) bool {
	r := &b.Roster
	if !r.keepsGrades {
		return false
	}
	if r.of(b.g, sc); !r.knowsAges {
		r.knowsAges, r.allStarting = true, !slices.ContainsFunc(r.sessions, func(s *session) bool { return !b.g.IsStarting(s, b.WallNs) })
	}
	return r.allStarting
}

// IsStarting reports whether a session has joined so recently that other workers may follow.
func (g *Elector) IsStarting(s *session, wallNs int64) bool {
	return placement.Starting(tables.SessionAge(s.Session, wallNs), g.IsNode(s))
}

// WaitIsOver reports whether a vacant shard must stop waiting for more candidates.
func WaitIsOver(sc *scope, wallNs int64) bool { return placement.Overdue(waitedFor(sc, wallNs)) }

// waitedFor returns how long a shard has waited for more candidates. It is negative if the clock was set back.
func waitedFor(sc *scope, wallNs int64) time.Duration {
	if sc.WaitingSinceNs == 0 {
		return placement.Never
	}
	return time.Duration(wallNs - sc.WaitingSinceNs)
}

// LacksDeadline reports whether a vacant shard needs an election even if it is going to wait, because that sets its deadline.
func (g *Elector) LacksDeadline(sc *scope, wallNs int64) bool {
	return g.Follows(rule.VacancyDeadlines) && !placement.HasDeadline(waitedFor(sc, wallNs))
}

// AwaitsResponse reports whether a shard has no responsive candidate. When all workers die, each expiry would otherwise pass
// its shards to the other dead ones.
func (g *Elector) AwaitsResponse(sc *scope) bool {
	return g.Follows(rule.ShardsAwaitResponse) && g.IsPooled(sc) && !g.HasEligibleCandidate(sc, tables.IsUnresponsive)
}

// WaitsForRetry reports whether a failed shard stays vacant at wallNs.
func (g *Elector) WaitsForRetry(sc *scope, wallNs int64) bool {
	return sc.AwaitsRetry && g.IsPooled(sc) && !RetryDue(sc, g.Sets[sc.Set], wallNs)
}

// RetryDue reports whether a failed shard has been vacant long enough for its next retry.
func RetryDue(sc *scope, set tables.SetCount, wallNs int64) bool {
	return tables.TimeBetween(wallNs, sc.VacantSinceNs) >= placement.RetryAfter(sc.Retries, set.Failed)
}

// PauseLeft returns the time until shards may move to a session again.
func (g *Elector) PauseLeft(s *session, wallNs int64) time.Duration {
	return g.ProcessFacts(s, wallNs).PauseLeft()
}

// PossibleRestarts selects the sessions that may be restarts of an expired session's process, if it died on probation, and is
// nil otherwise. Restarts have the lowest load, so a process in a crash loop would inherit its own shards forever without this.
func (g *Elector) PossibleRestarts(expired *session, endedNs int64) Exclusion {
	dead := g.ProcessFacts(expired, endedNs)
	if !dead.DiedOnProbation() {
		return nil
	}
	return func(s *session) bool {
		return s.Id > expired.Id && dead.MayRestartAs(s.Resumed, tables.SessionAge(s.Session, endedNs))
	}
}
