package election

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// The election rule. A vacant scope goes to the best candidate among the sessions that campaign for
// it. Candidates are compared in this order:
//
//  1. a session that resigned the scope comes last, one marked unresponsive second to last;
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
// A session that resigned on request comes before those marked unresponsive, and one whose handover was
// cancelled is re-elected; see reelectsFormerLeader in package apply.
//
// A shard may go to its former owner instead (shard_owners.go). It may also wait for more candidates, and it passes
// over the sessions that package placement skips (both in shards.go).
//
// Cordoned sessions are not candidates, nor are those that the log records as dead, left or of an
// unsupported version according to gossip, nor sessions that back off from the scope. A cordoned scope has
// no candidates.
//
// The rule depends only on the registry's state and uses integers only, so that every replica
// elects the same leader.

// Candidate is a session as a possible leader of one scope.
type Candidate struct {
	Session  *session
	Score    uint64 // see ScoreOf
	since    uint64 // see logpb.Stand
	Load     uint64 // scopes led, counting the one to be elected for
	Share    uint64 // the same for the shards of its set; 0 if the scope is not balanced by set
	Weight   uint64
	ZoneLoad int // other scopes of the family that its zone leads, if the scope spreads
}

// A score packs the first five criteria of the rule into one number; the higher one wins. The low
// 32 bits are the priority, and the next 8 are the rank of the zone.
const (
	ScoreStable      uint64 = 1 << (40 + iota) // responsive for as long as the scope's placement requires
	ScorePreferred                             // preferred by the scope
	scoreAssigned                              // the scope is assigned to it
	scoreResponsive                            // not marked unresponsive
	scoreNotResigned                           // did not resign the scope

	// ScorePreferenceMask masks the criteria that members and operators set: assignment, preference, placement and priority.
	ScorePreferenceMask = scoreResponsive - 1

	scoreZoneShift = 32
)

// ScoreOf returns a session's score for a scope, without the criteria that [Forecast.WithZoneScore] adds.
func ScoreOf(s *session, priority int32, sc *scope) uint64 {
	score := BaseScore(s, priority)
	if s.MemberId == sc.Spec.PreferredMember {
		score |= ScorePreferred
	}
	if sc.AssignedTo(s) {
		score |= scoreAssigned
	}
	if s.Id == sc.ResignedBy {
		score &^= scoreNotResigned
	}
	return score
}

// BaseScore is the score for a scope that s has not resigned, and that neither prefers s nor is assigned to it.
func BaseScore(s *session, priority int32) uint64 {
	score := scoreNotResigned | uint64(int64(priority)-math.MinInt32)
	if !s.Noted {
		score |= scoreResponsive
	}
	return score
}

// MayReplaceLeader reports whether the candidate may replace a live leader: it is not marked unresponsive
// and has not resigned the scope.
func (c *Candidate) MayReplaceLeader() bool { return c.Score >= scoreResponsive|scoreNotResigned }

// CompareLoad compares the scopes led per weight.
func (c *Candidate) CompareLoad(b *Candidate) int {
	return cmp.Or(c.CompareShare(b), cmp.Compare(c.Load*b.Weight, b.Load*c.Weight))
}

// CompareShare compares the shards of the set led per weight.
func (c *Candidate) CompareShare(b *Candidate) int {
	return cmp.Compare(c.Share*b.Weight, b.Share*c.Weight)
}

// CompareWithinSet is like [Candidate.CompareLoad], but other scopes do not count for a shard of a set. c must include the scope.
func (c *Candidate) CompareWithinSet(b *Candidate) int {
	if c.Share == 0 {
		return c.CompareLoad(b)
	}
	return c.CompareShare(b)
}

// CandidateFor returns s as a candidate for sc, with the highest priority among its matching
// candidacies. ok is false when s may not be elected.
func (g *Elector) CandidateFor(s *session, sc *scope) (c Candidate, ok bool) {
	if sc.LeaderSession != s && (g.IsFull(s, sc) || sc.PassesOver(s)) {
		return Candidate{}, false
	}
	return g.CampaigningCandidate(s, sc)
}

// CampaigningCandidate is like [Elector.CandidateFor], but ok is false only when s does not campaign for sc.
func (g *Elector) CampaigningCandidate(s *session, sc *scope) (c Candidate, ok bool) {
	c = Candidate{Session: s, Weight: s.PositiveWeight()}
	(&Forecast{g: g}).SetLoad(&c, sc, 1)
	for _, l := range g.Candidacies.Matching(sc) {
		for _, x := range l.Of(s) {
			c.Consider(x.Stand, sc)
			ok = true
		}
	}
	return c, ok
}

// Consider uses a candidacy for the candidate's score if it is the best so far.
func (c *Candidate) Consider(st *logpb.Stand, sc *scope) {
	if score := ScoreOf(c.Session, st.Priority, sc); score > c.Score || score == c.Score && st.Since < c.since {
		c.Score, c.since = score, st.Since
	}
}

// Better reports whether c precedes b by the election rule. Any candidate precedes one without a session.
func (c *Candidate) Better(b *Candidate) bool {
	if c.Session == nil || b.Session == nil {
		return c.Session != nil
	}
	order, _ := c.Compare(b)
	return order > 0
}

// Compare is the election rule: order is above 0 if c precedes b. basis is the criterion that decides; it is empty if
// the scores do.
func (c *Candidate) Compare(b *Candidate) (order int, basis core.Basis) {
	if c.Score != b.Score {
		return cmp.Compare(c.Score, b.Score), ""
	}
	if c.ZoneLoad != b.ZoneLoad {
		return cmp.Compare(b.ZoneLoad, c.ZoneLoad), core.BasisSpread
	}
	if c.since != b.since {
		return cmp.Compare(b.since, c.since), core.BasisWaited
	}
	if n := b.CompareLoad(c); n != 0 {
		return n, core.BasisLoad
	}
	if n := strings.Compare(b.Session.MemberId, c.Session.MemberId); n != 0 {
		return n, core.BasisMemberID
	}
	return cmp.Compare(c.Session.Id, b.Session.Id), core.BasisNewerSession
}

// BasisAgainst returns the criterion that separates two candidates.
func (c *Candidate) BasisAgainst(b *Candidate) core.Basis {
	if _, basis := c.Compare(b); basis != "" {
		return basis
	}
	switch highest := uint64(1) << (bits.Len64(c.Score^b.Score) - 1); {
	case highest == scoreNotResigned:
		return core.BasisNotResigned
	case highest == scoreResponsive:
		return core.BasisResponsive
	case highest == scoreAssigned:
		return core.BasisAssigned
	case highest == ScorePreferred:
		return core.BasisPreferred
	case highest == ScoreStable:
		return core.BasisStable
	case highest >= 1<<scoreZoneShift:
		return core.BasisZone
	}
	return core.BasisPriority
}

// HasCandidate reports whether any session of a member can be elected for a scope.
func (g *Elector) HasCandidate(member string, sc *scope) bool {
	return slices.ContainsFunc(g.SessionsByMember[member], func(id core.SessionID) bool {
		_, ok := g.CandidateFor(g.Sessions[id], sc)
		return ok
	})
}

// HasEligibleCandidate reports whether any session outside except can be elected for a scope now.
func (g *Elector) HasEligibleCandidate(sc *scope, except Exclusion) bool {
	eligible := func(x tables.Candidacy) bool {
		return !except(x.Session) && !g.IsFull(x.Session, sc) && !sc.PassesOver(x.Session)
	}
	return slices.ContainsFunc(g.Candidacies.Matching(sc), func(l *tables.CandidacyList) bool { return slices.ContainsFunc(l.Candidacies, eligible) })
}

// Exclusion says which sessions a ballot passes over.
type Exclusion func(*session) bool

// Nobody is the [Exclusion] that excludes no session.
func Nobody(*session) bool { return false }

func (e Exclusion) Or(other Exclusion) Exclusion {
	return func(s *session) bool { return e(s) || other(s) }
}
