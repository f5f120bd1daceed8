package election

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// Elector adds the elections to the tables. It has no state of its own.
type Elector struct {
	tables.Tables
}

type (
	session = tables.Session
	scope   = tables.Scope
)

// Ballot finds the best candidates for any number of scopes. The rule ranks most candidates alike for
// every scope, so each candidacy list is ranked once. A ballot notices when a candidate gains
// scopes meanwhile, but not when it loses some.
type Ballot struct {
	Forecast
	rankings map[rankingKey]ranking
	zoned    map[zoneRankingKey][]ranking
	Examined int // number of candidates examined, for tests
	ZoneWork int // see ZoneWorkPerElection
	// Avoided holds the sessions that get a shard only if no other can take it. It may be nil.
	Avoided Exclusion
	// AvoidedBy replaces Avoided in a batch, whose shards have lost different leaders.
	AvoidedBy map[*scope]Exclusion
	// OnRequest means that the scope's leader has stopped on request, so the election is never queued.
	OnRequest bool
	// AfterResignation means that the scopes have just been resigned, so they do not wait for more candidates.
	AfterResignation bool
	// Displaced is the session from which an operator is transferring the scope, or nil.
	Displaced *session
	Roster    Roster
}

// rankingKey identifies the candidacies that a ranking holds, and the set of shards by which it weighs them.
type rankingKey struct {
	list *tables.CandidacyList
	set  string
}

// NewBallot returns a ballot for the current entry, which ignores pending handovers.
func (g *Elector) NewBallot() Ballot { return Forecast{g: g, WallNs: g.Entry.WallNs}.NewBallot() }

// NewBallot returns a ballot that compares candidates under this forecast.
func (f Forecast) NewBallot() Ballot { return Ballot{Forecast: f, rankings: map[rankingKey]ranking{}} }

// Choice is the result of an election.
type Choice struct {
	Winner   *session // nil: nobody can be elected
	Basis    core.Basis
	RunnerUp *session // the session to which Basis refers, if any
}

// Choose holds the election for a scope that is vacant, or whose leader is being replaced.
func (b *Ballot) Choose(sc *scope) Choice {
	switch {
	case sc.Cordoned:
		return Choice{}
	case !b.g.IsPooled(sc):
		return b.chooseExcept(sc, Nobody)
	}
	return b.g.Policy().chooseWorker(b, sc)
}

func (b *Ballot) chooseExcept(sc *scope, except Exclusion) Choice {
	lists := b.g.Candidacies.Matching(sc)
	best := b.bestForFailover(lists, sc, except)
	if best.Session == nil || !b.g.Follows(rule.ExplainedElections) {
		return Choice{Winner: best.Session}
	}
	if owner := b.ownerInsteadOf(best, sc); owner != nil && !except(owner) {
		return Choice{owner, core.BasisFormerOwner, best.Session}
	}
	// After an outage most workers are opening their own shards, and the search for a runner-up would pass over each of them.
	if s := best.Session; b.g.Policy().regains(s, sc, b.WallNs) && b.g.AdmitsByReports(s, sc) {
		return Choice{Winner: s, Basis: core.BasisFormerOwner}
	}
	second := b.bestForFailover(lists, sc, func(s *session) bool { return s == best.Session || except(s) })
	if second.Session == nil {
		return Choice{Winner: best.Session, Basis: core.BasisOnlyCandidate}
	}
	return Choice{best.Session, best.BasisAgainst(&second), second.Session}
}

// Best returns the candidate that the rule elects for sc, ignoring those in except. Its Session is nil if there is none.
func (b *Ballot) Best(sc *scope, except Exclusion) Candidate {
	return b.bestAmong(b.g.Candidacies.Matching(sc), sc, except)
}

func (b *Ballot) bestAmong(lists []*tables.CandidacyList, sc *scope, except Exclusion) (best Candidate) {
	// The rankings know neither the preferred member, nor the assignee, nor the session that resigned the scope.
	if sc.Spec.PreferredMember != "" {
		best = b.bestOf(sc.Spec.PreferredMember, sc, except)
	}
	if sc.Assigned != nil {
		if c := b.BestAssignee(sc, except); c.Better(&best) {
			best = c
		}
	}
	if s := b.g.Sessions[core.SessionID(sc.ResignedBy)]; s != nil && !except(s) {
		if c, ok := b.g.CandidateFor(s, sc); ok {
			best = b.betterOf(best, c, sc)
		}
	}
	if len(b.zoned) >= maxZonings { // not within the loop, because the order of the lists differs between replicas
		clear(b.zoned)
	}
	for _, l := range lists {
		if sc.Spec.Placement == nil {
			best = b.betterOf(best, b.firstEligible(b.rankingOf(l, sc), sc, except), sc)
			continue
		}
		for _, r := range b.rankingsByZone(l, sc) {
			b.ZoneWork++
			best = b.betterOf(best, b.firstEligible(r, sc, except), sc)
		}
	}
	return best
}

// bestForFailover is like bestAmong, but includes the sessions that were late to prepare for a pending
// handover: a failover ends the handover, and needs no preparation. Before protocol 4 they were passed over.
func (b *Ballot) bestForFailover(lists []*tables.CandidacyList, sc *scope, except Exclusion) Candidate {
	g, best := b.g, b.bestAmong(lists, sc, except)
	if !g.Follows(rule.FailoverTakesLateSuccessors) {
		return best
	}
	for _, id := range sc.Ask.GetLate() {
		if s := g.Sessions[core.SessionID(id)]; s != nil && !except(s) && !g.IsFull(s, sc) && !sc.IsBackingOff(s) {
			if c, ok := g.CampaigningCandidate(s, sc); ok {
				best = b.betterOf(best, c, sc)
			}
		}
	}
	return best
}

// ranking is a heap of the candidates of one candidacy list, the best on top. A load in it may be too low
// if the candidate has been elected meanwhile.
type ranking []Candidate

func (b *Ballot) rankingOf(l *tables.CandidacyList, sc *scope) ranking {
	key := rankingKey{l, b.g.BalancedSet(sc)}
	r := b.rankings[key]
	if r == nil {
		if key.set != "" { // every shard may be of another set
			b.ZoneWork += len(l.Candidacies)
		}
		b.Examined += len(l.Candidacies)
		r = make(ranking, len(l.Candidacies))
		for i, x := range l.Candidacies {
			r[i] = b.candidateOf(x, sc)
		}
		r.heapify()
		b.rankings[key] = r
	}
	return r
}

func (b *Ballot) candidateOf(x tables.Candidacy, sc *scope) Candidate {
	s := x.Session
	c := Candidate{Session: s, Score: BaseScore(s, x.Stand.Priority), since: x.Stand.Since, Weight: s.PositiveWeight()}
	b.SetLoad(&c, sc, 1)
	return c
}

// heapify makes a heap of the candidates.
func (r ranking) heapify() {
	for i := len(r)/2 - 1; i >= 0; i-- {
		r.siftDown(i)
	}
}

// firstEligible returns the best candidate in the heap. It skips the session that resigned the scope, and those that are
// excluded, full or backing off.
func (b *Ballot) firstEligible(r ranking, sc *scope, except Exclusion) (best Candidate) {
	b.search(r, 0, sc, except, &best)
	return best
}

// search improves best from the part of the heap below i.
func (b *Ballot) search(r ranking, i int, sc *scope, except Exclusion, best *Candidate) {
	lazy := b.g.Follows(rule.PacedShards) // when a load is updated can matter if the session has lost scopes meanwhile
	for i < len(r) && (!lazy || !best.Better(&r[i])) {
		for !lazy && b.refreshLoad(&r[i], sc) {
			b.Examined++
			r.siftDown(i)
		}
		if s := r[i].Session; s.Id == sc.ResignedBy || except(s) || b.g.IsFull(s, sc) || sc.PassesOver(s) {
			b.search(r, 2*i+1, sc, except, best)
			i = 2*i + 2
		} else if b.refreshLoad(&r[i], sc) { // it was elected since
			b.Examined++
			r.siftDown(i)
		} else {
			if !best.Better(&r[i]) {
				*best = r[i]
			}
			return
		}
	}
}

// siftDown restores the order of the heap after the candidate at i became worse.
func (r ranking) siftDown(i int) {
	for {
		best := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(r); child++ {
			if r[child].Better(&r[best]) {
				best = child
			}
		}
		if best == i {
			return
		}
		r[i], r[best] = r[best], r[i]
		i = best
	}
}
