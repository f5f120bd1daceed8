package registry

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// The election rule. A vacant scope goes to the best candidate among the sessions that stand for
// it. Candidates are compared in this order:
//
//  1. a session that resigned the scope comes last, one noted silent second to last;
//  2. the assignee;
//  3. the preferred member;
//  4. with a placement: a stable session, then the better zone;
//  5. the higher priority;
//  6. with a placement that spreads: the zone that leads fewer scopes of the family;
//  7. for a job: the session that has waited longer;
//  8. fewer scopes led per weight, counting this one; for a shard, first fewer of its set;
//  9. the member whose id comes first;
//  10. the newer session, if both belong to the same member.
//
// A session that resigned on request comes before those noted silent, and one whose handover was
// cancelled is re-elected; see staysWith.
//
// A shard may go to its former owner instead (owner.go), or wait for more candidates (shard_wait.go). It passes over the
// sessions that package placement skips (shard_election.go).
//
// Cordoned sessions are not candidates, nor are those that the log holds to be dead, left or of an
// unsupported version according to gossip, nor sessions that rest from the scope. A cordoned scope has no
// candidates.
//
// The rule depends only on the registry's state and uses integers only, so that every replica
// elects the same leader.

// candidate is a session as a possible leader of one scope.
type candidate struct {
	session *session
	merit   uint64 // see meritOf
	since   uint64 // see logpb.Stand
	load    uint64 // scopes led, counting the one to be elected for
	share   uint64 // the same for the shards of its set; 0 if the scope is not balanced by set
	weight  uint64
	crowd   int // other scopes of the family that its zone leads, if the scope spreads
}

// A merit packs the first five criteria of the rule into one number; the higher one wins. The low
// 32 bits are the priority, and the next 8 are the rank of the zone.
const (
	meritStable    uint64 = 1 << (40 + iota) // responsive for as long as the scope's placement requires
	meritPreferred                           // preferred by the scope
	meritAssigned                            // the scope is assigned to it
	meritHeard                               // not noted silent
	meritStayed                              // did not resign the scope

	// meritWish masks the criteria that members and operators set: assignment, preference, placement and priority.
	meritWish = meritHeard - 1

	meritZoneShift = 32
)

func meritOf(s *session, priority int32, sc *scope) uint64 {
	merit := s.merit(priority)
	if s.MemberId == sc.Spec.PreferredMember {
		merit |= meritPreferred
	}
	if sc.assignedTo(s) {
		merit |= meritAssigned
	}
	if s.Id == sc.ResignedBy {
		merit &^= meritStayed
	}
	return merit
}

// merit is the merit for a scope that s neither resigned nor is preferred by.
func (s *session) merit(priority int32) uint64 {
	merit := meritStayed | uint64(int64(priority)-math.MinInt32)
	if !s.Noted {
		merit |= meritHeard
	}
	return merit
}

// mayFollow reports whether the candidate may replace a live leader: it is neither noted silent
// nor did it resign the scope.
func (c *candidate) mayFollow() bool { return c.merit >= meritHeard|meritStayed }

// compareWish compares only the criteria in meritWish.
func (c *candidate) compareWish(b *candidate) int {
	return cmp.Compare(c.merit&meritWish, b.merit&meritWish)
}

// compareLoad compares the scopes led per weight.
func (c *candidate) compareLoad(b *candidate) int {
	return cmp.Or(c.compareShare(b), cmp.Compare(c.load*b.weight, b.load*c.weight))
}

// candidateFor returns s as a candidate for sc, with the highest priority among its matching
// stands. ok is false when s may not be elected.
func (g *Registry) candidateFor(s *session, sc *scope) (c candidate, ok bool) {
	if sc.leader != s && (g.full(s, sc) || sc.passesOver(s)) {
		return candidate{}, false
	}
	return g.candidacy(s, sc)
}

// candidacy is like candidateFor, but ok is false only when s does not stand for sc.
func (g *Registry) candidacy(s *session, sc *scope) (c candidate, ok bool) {
	c = candidate{session: s, weight: s.weight()}
	(&forecast{g: g}).weigh(&c, sc, 1)
	for _, l := range g.slates.selecting(sc) {
		for _, x := range l.of(s) {
			c.consider(x.stand, sc)
			ok = true
		}
	}
	return c, ok
}

// consider makes a stand count for the candidate if it is its best so far.
func (c *candidate) consider(st *logpb.Stand, sc *scope) {
	if merit := meritOf(c.session, st.Priority, sc); merit > c.merit || merit == c.merit && st.Since < c.since {
		c.merit, c.since = merit, st.Since
	}
}

// weight is never 0, so that loads can be compared by it.
func (s *session) weight() uint64 { return uint64(max(s.Weight, 1)) }

// better reports whether c precedes b by the election rule. Anybody precedes nobody.
func (c *candidate) better(b *candidate) bool {
	if c.session == nil || b.session == nil {
		return c.session != nil
	}
	order, _ := c.compare(b)
	return order > 0
}

// compare is the election rule: order is above 0 if c precedes b. basis is the criterion that decides; it is empty if
// the merits do.
func (c *candidate) compare(b *candidate) (order int, basis core.Basis) {
	if c.merit != b.merit {
		return cmp.Compare(c.merit, b.merit), ""
	}
	if c.crowd != b.crowd {
		return cmp.Compare(b.crowd, c.crowd), core.BasisSpread
	}
	if c.since != b.since {
		return cmp.Compare(b.since, c.since), core.BasisWaited
	}
	if n := b.compareLoad(c); n != 0 {
		return n, core.BasisLoad
	}
	if n := strings.Compare(b.session.MemberId, c.session.MemberId); n != 0 {
		return n, core.BasisMemberID
	}
	return cmp.Compare(c.session.Id, b.session.Id), core.BasisNewerSession
}

// basisAgainst returns the criterion that separates two candidates.
func (c *candidate) basisAgainst(b *candidate) core.Basis {
	if _, basis := c.compare(b); basis != "" {
		return basis
	}
	switch highest := uint64(1) << (bits.Len64(c.merit^b.merit) - 1); {
	case highest == meritStayed:
		return core.BasisNotResigned
	case highest == meritHeard:
		return core.BasisResponsive
	case highest == meritAssigned:
		return core.BasisAssigned
	case highest == meritPreferred:
		return core.BasisPreferred
	case highest == meritStable:
		return core.BasisStable
	case highest >= 1<<meritZoneShift:
		return core.BasisZone
	}
	return core.BasisPriority
}

// forecast is the time and the planned moves under which candidates are compared.
type forecast struct {
	g      *Registry
	wallNs int64
	loads  loads
	shifts map[familyZone]int // how many more scopes the zones will lead
}

// betterOf returns the better of a rated candidate and one that is not rated yet.
func (f *forecast) betterOf(best, c candidate, sc *scope) candidate {
	if c = f.rate(c, sc); c.better(&best) {
		return c
	}
	return best
}

// ballot finds the best candidates for any number of scopes. The rule ranks most candidates alike for
// every scope, so each slate is ranked once. Candidates may gain scopes meanwhile; a ballot does not
// notice that one loses some.
type ballot struct {
	forecast
	rankings map[field]ranking
	zoned    map[zoning][]ranking
	examined int // see Registry
	zoneWork int // see zoneWorkPerElection
	// avoided holds the sessions that get a shard only if no other can take it. It may be nil.
	avoided exclusion
	// avoidedBy replaces avoided in a batch, whose shards have lost different leaders.
	avoidedBy map[*scope]exclusion
	// asked means that the scope's leader has stopped on request, so the election is never queued.
	asked bool
	// handover means that the scopes have just been resigned, so they do not wait for more candidates.
	handover bool
	// displaced is the session from which an operator is transferring the scope, or nil.
	displaced *session
	roster    roster
}

// field identifies the stands that a ranking holds, and the set of shards by which it weighs them.
type field struct {
	slate *slate
	set   string
}

// newBallot returns a ballot for the current entry, which ignores pending handovers.
func (g *Registry) newBallot() ballot { return forecast{g: g, wallNs: g.entry.WallNs}.ballot() }

func (f forecast) ballot() ballot { return ballot{forecast: f, rankings: map[field]ranking{}} }

// exclusion says which sessions a ballot passes over.
type exclusion func(*session) bool

func nobody(*session) bool { return false }

func (e exclusion) or(other exclusion) exclusion {
	return func(s *session) bool { return e(s) || other(s) }
}

func (s *session) sameMember(other *session) bool { return other.MemberId == s.MemberId }

// best returns the candidate that the rule elects for sc, except for some. There may be none.
func (b *ballot) best(sc *scope, except exclusion) candidate {
	return b.bestAmong(b.g.slates.selecting(sc), sc, except)
}

func (b *ballot) bestAmong(slates []*slate, sc *scope, except exclusion) (best candidate) {
	// The rankings know neither the preferred member, nor the assignee, nor who resigned the scope.
	if sc.Spec.PreferredMember != "" {
		best = b.bestOf(sc.Spec.PreferredMember, sc, except)
	}
	if sc.Assigned != nil {
		if c := b.bestAssignee(sc, except); c.better(&best) {
			best = c
		}
	}
	if s := b.g.sessions[core.SessionID(sc.ResignedBy)]; s != nil && !except(s) {
		if c, ok := b.g.candidateFor(s, sc); ok {
			best = b.betterOf(best, c, sc)
		}
	}
	if len(b.zoned) >= maxZonings { // not within the loop, because the order of slates differs between replicas
		clear(b.zoned)
	}
	for _, l := range slates {
		if sc.Spec.Placement == nil {
			best = b.betterOf(best, b.first(b.rankingOf(l, sc), sc, except), sc)
			continue
		}
		for _, r := range b.rankingsByZone(l, sc) {
			b.zoneWork++
			best = b.betterOf(best, b.first(r, sc, except), sc)
		}
	}
	return best
}

// bestForFailover is like bestAmong, but includes the sessions that were late to prepare for a pending
// handover: a failover ends the handover, and needs no preparation. Before protocol 4 they were passed over.
func (b *ballot) bestForFailover(slates []*slate, sc *scope, except exclusion) candidate {
	g, best := b.g, b.bestAmong(slates, sc, except)
	if !g.follows(failoverTakesLateSuccessors) {
		return best
	}
	for _, id := range sc.Ask.GetLate() {
		if s := g.sessions[core.SessionID(id)]; s != nil && !except(s) && !g.full(s, sc) && !sc.rests(s) {
			if c, ok := g.candidacy(s, sc); ok {
				best = b.betterOf(best, c, sc)
			}
		}
	}
	return best
}

// choice is the result of an election.
type choice struct {
	winner   *session // nil: nobody can be elected
	basis    core.Basis
	runnerUp *session // the session to which basis refers, if any
}

// choose holds the election for a scope that is vacant, or whose leader is being replaced.
func (b *ballot) choose(sc *scope) choice {
	switch {
	case sc.cordoned:
		return choice{}
	case !b.g.pooled(sc):
		return b.chooseExcept(sc, nobody)
	}
	return b.g.policy().chooseWorker(b, sc)
}

func (b *ballot) chooseExcept(sc *scope, except exclusion) choice {
	slates := b.g.slates.selecting(sc)
	best := b.bestForFailover(slates, sc, except)
	if best.session == nil || !b.g.follows(explainedElections) {
		return choice{winner: best.session}
	}
	if owner := b.ownerInsteadOf(best, sc); owner != nil && !except(owner) {
		return choice{owner, core.BasisFormerOwner, best.session}
	}
	// After an outage most workers are opening their own shards, and the search for a runner-up would pass over each of them.
	if s := best.session; b.g.policy().regains(s, sc, b.wallNs) && b.g.onReports(s, sc) {
		return choice{winner: s, basis: core.BasisFormerOwner}
	}
	second := b.bestForFailover(slates, sc, func(s *session) bool { return s == best.session || except(s) })
	if second.session == nil {
		return choice{winner: best.session, basis: core.BasisOnlyCandidate}
	}
	return choice{best.session, best.basisAgainst(&second), second.session}
}

// ranking is a heap of the stands of one slate, the best on top. A load in it may be too low, since
// the candidate has been elected meanwhile.
type ranking []candidate

func (b *ballot) rankingOf(l *slate, sc *scope) ranking {
	key := field{l, b.g.balancedSet(sc)}
	r := b.rankings[key]
	if r == nil {
		if key.set != "" { // every shard may be of another set
			b.zoneWork += len(l.stands)
		}
		b.examined += len(l.stands)
		r = make(ranking, len(l.stands))
		for i, x := range l.stands {
			r[i] = b.candidateOf(x, sc)
		}
		r.order()
		b.rankings[key] = r
	}
	return r
}

func (b *ballot) candidateOf(x stander, sc *scope) candidate {
	s := x.session
	c := candidate{session: s, merit: s.merit(x.stand.Priority), since: x.stand.Since, weight: s.weight()}
	b.weigh(&c, sc, 1)
	return c
}

// order makes a heap of the candidates.
func (r ranking) order() {
	for i := len(r)/2 - 1; i >= 0; i-- {
		r.sink(i)
	}
}

// first returns the best candidate in the heap, except for who resigned the scope, for those excluded, and for those who are full
// or rest.
func (b *ballot) first(r ranking, sc *scope, except exclusion) (best candidate) {
	b.search(r, 0, sc, except, &best)
	return best
}

// search improves best from the part of the heap below i.
func (b *ballot) search(r ranking, i int, sc *scope, except exclusion, best *candidate) {
	lazy := b.g.follows(pacedShards) // when a load is updated can matter if the session has lost scopes meanwhile
	for i < len(r) && (!lazy || !best.better(&r[i])) {
		for !lazy && b.reweigh(&r[i], sc) {
			b.examined++
			r.sink(i)
		}
		if s := r[i].session; s.Id == sc.ResignedBy || except(s) || b.g.full(s, sc) || sc.passesOver(s) {
			b.search(r, 2*i+1, sc, except, best)
			i = 2*i + 2
		} else if b.reweigh(&r[i], sc) { // it was elected since
			b.examined++
			r.sink(i)
		} else {
			if !best.better(&r[i]) {
				*best = r[i]
			}
			return
		}
	}
}

// sink restores the order of the heap after the candidate at i became worse.
func (r ranking) sink(i int) {
	for {
		best := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(r); child++ {
			if r[child].better(&r[best]) {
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

// bestOf returns the best candidate among the sessions of one member.
func (f *forecast) bestOf(member string, sc *scope, except exclusion) (best candidate) {
	for _, id := range f.g.members[member] {
		if c, ok := f.g.candidateFor(f.g.sessions[id], sc); ok && !except(c.session) {
			best = f.betterOf(best, c, sc)
		}
	}
	return best
}

// bestOf is [forecast.bestOf] at the time of the current entry, if there is one.
func (g *Registry) bestOf(member string, sc *scope, except exclusion) candidate {
	f := forecast{g: g, wallNs: g.entry.GetWallNs()}
	return f.bestOf(member, sc, except)
}

// hasCandidate reports whether any session of a member can be elected for a scope.
func (g *Registry) hasCandidate(member string, sc *scope) bool {
	return slices.ContainsFunc(g.members[member], func(id core.SessionID) bool {
		_, ok := g.candidateFor(g.sessions[id], sc)
		return ok
	})
}

// successor is who a scope is to go to.
type successor struct {
	member  string // empty: chosen by the election rule
	session uint64 // which of its sessions; 0: the best
}

func successorIn(a *logpb.Ask) successor { return successor{a.ToMember, a.ToSession} }

// named returns the session of a successor or, if that cannot lead the scope or has fallen silent, the
// best of its member; nil: there is none.
func (g *Registry) named(to successor, sc *scope) *session {
	if s := g.sessions[core.SessionID(to.session)]; s != nil && s.MemberId == to.member && !s.Noted {
		if _, may := g.candidateFor(s, sc); may {
			return s
		}
	}
	skipped := g.policy().skipped(sc, func(s *session) bool { return s.MemberId != to.member })
	return g.bestOf(to.member, sc, skipped).session
}

// electNamed elects the successor named by a handover, if it can still lead and is responsive.
func (g *Registry) electNamed(sc *scope, asked *logpb.Ask) bool {
	if g.state.Forming {
		return false
	}
	best := g.named(successorIn(asked), sc)
	if best == nil || best.Noted && g.follows(responsiveSuccessorsOnly) {
		return false
	}
	if g.dropsSuccessor(best, sc, asked) {
		return false
	}
	basis := core.BasisSuccessor
	if asked.Reason == core.AskAssign {
		if !sc.assignedTo(best) { // the assignment has changed, or the process has gone
			return false
		}
		basis = core.BasisAssigned
	}
	g.elect(sc, choice{winner: best, basis: basis})
	return true
}

// elect makes the winner the leader of a vacant scope, with a new term and a new fence.
func (g *Registry) elect(sc *scope, chosen choice) {
	s := chosen.winner
	g.edit(sc)
	same := sc.ResignedBy == s.Id
	leftLapsing := sc.Returned // its last leader did not resign, so rebalancing may return it
	sc.Term++
	sc.leader, sc.Leader = s, s.Id
	g.led++
	sc.Fence = g.state.NextFence
	g.state.NextFence++
	sc.IssuedWallNs = g.entry.WallNs
	sc.Failover = sc.Spec.Failover
	sc.Returned, sc.ReturnsTo = sc.ReturnsTo == s.Id, 0
	if same || leftLapsing {
		sc.ResignedBy = 0
	}
	if len(sc.Rests) > 0 {
		g.setRests(sc, g.stillRest(sc))
	}
	g.vacant.remove(sc)
	s.leads[sc.Spec.Id] = sc
	sc.countShard(1)
	sc.WaitingSinceNs, sc.AwaitsRetry = 0, false
	g.setOpening(sc, s.reports(sc))
	g.countShare(sc, 1)
	g.markChanged(s, sc)
	g.countSpread(sc, 1)
	g.trackUnmet(sc)
	g.recordElection(sc, chosen)
	g.demandMet(sc, s)
}

func (g *Registry) vacate(sc *scope, kind core.EventKind, reason string) {
	leader := sc.leader
	if sc.retiring() {
		kind = core.EventLost
	}
	if g.full(leader, sc) { // it may lead another one now
		g.outcome.Unfilled = true
	}
	g.edit(sc)
	g.trackOutage(sc, kind == core.EventExpired && reason != core.ReasonMoved || g.workFailed(sc))
	g.record(kind, sc, leader, reason)
	g.countLoss(sc, kind, reason)
	g.countSpread(sc, -1)
	sc.countShard(-1)
	g.countShare(sc, -1)
	sc.Opening = false
	g.rememberOwner(sc, kind)
	delete(g.leaving, sc.Spec.Id)
	delete(leader.leads, sc.Spec.Id)
	g.setAsk(sc, nil)
	g.touch(leader)
	sc.leader, sc.Leader, sc.Hold, sc.Leaving = nil, 0, nil, false
	g.led--
	g.trackUnmet(sc)
	sc.VacantSinceNs = g.entry.WallNs
	sc.Abandoned = sc.OnDemand && (kind != core.EventSteppedDown || g.workFailed(sc))
	g.demand.update(sc)
	g.interruptRun(sc)
	g.open = append(g.open, sc)
}
