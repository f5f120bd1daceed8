package election

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// A placement ranks the candidates of a scope by zone, which is the value of one of their labels. It adds three criteria
// to the election rule: whether the session is stable, the rank of its zone, and how many scopes of the family the zone
// leads. Elections and the rebalancer apply them; a placement moves nothing by itself.

// zoneRank is higher for a better zone, and 0 for a zone that the placement does not want.
func zoneRank(p *logpb.Placement, zone string) uint64 {
	at := slices.Index(p.Values, zone)
	switch {
	case zone == "", at < 0 && len(p.Values) > 0:
		return 0
	case p.Spread:
		return 1
	}
	return uint64(len(p.Values) - at)
}

// WithZoneScore returns a candidate with the criteria of the scope's placement added.
func (f *Forecast) WithZoneScore(c Candidate, sc *scope) Candidate {
	p := sc.Spec.Placement
	if p == nil || c.Session == nil {
		return c
	}
	zone := sc.ZoneOf(c.Session)
	c.Score |= zoneRank(p, zone) << scoreZoneShift
	there := sc.LeaderSession != nil && sc.ZoneOf(sc.LeaderSession) == zone
	if there || c.Session.StableFor(core.StableFor(p), f.WallNs) {
		c.Score |= ScoreStable
	}
	if p.Spread {
		z := f.g.FamilyZoneOf(sc, c.Session)
		c.ZoneLoad = f.g.Spread[z] + f.zoneMoves[z]
		if there {
			c.ZoneLoad--
		}
	}
	return c
}

// CountZoneMove counts a led scope for the zone of the session to which it is going to move.
func (f *Forecast) CountZoneMove(sc *scope, to *session) {
	if !sc.Spreads() {
		return
	}
	f.zoneMoves[f.g.FamilyZoneOf(sc, sc.LeaderSession)]--
	f.zoneMoves[f.g.FamilyZoneOf(sc, to)]++
}

// EntersUnstableZone reports whether a move of the rebalancer would now take a scope from a session to another zone that
// is not stable. The zone may have flapped since the move was planned.
func (g *Elector) EntersUnstableZone(sc *scope, handover *logpb.Ask, from, to *session) bool {
	p := sc.Spec.Placement
	if p == nil || handover.GetReason() != core.AskRebalance || handover.ToMember == "" {
		return false
	}
	return to == nil || to.Noted || sc.ZoneOf(to) != sc.ZoneOf(from) && !to.StableFor(core.StableFor(p), g.Entry.WallNs)
}

const (
	// maxZonings limits the sets of rankings by zone that a ballot keeps, since every scope may have another placement.
	maxZonings = 64
	// ZoneWorkPerElection is how many zones or candidacies a ballot examines in about the time of one plain election. An entry
	// elects fewer leaders if their placements use a label with many values.
	ZoneWorkPerElection = 64
)

// zoneRankingKey identifies the rankings into which placements divide a candidacy list.
type zoneRankingKey struct {
	ranking rankingKey
	label   string
	stable  time.Duration
}

// rankingsByZone divides a candidacy list into rankings whose candidates the placement rates alike.
func (b *Ballot) rankingsByZone(l *tables.CandidacyList, sc *scope) []ranking {
	p := sc.Spec.Placement
	key := zoneRankingKey{rankingKey{l, b.g.BalancedSet(sc)}, p.Label, core.StableFor(p)}
	if all := b.zoned[key]; all != nil {
		return all
	}
	type class struct {
		zone   string
		stable bool
	}
	var all []ranking
	index := map[class]int{}
	for _, x := range l.Candidacies {
		c := class{x.Session.Labels[p.Label], x.Session.StableFor(key.stable, b.WallNs)}
		if _, known := index[c]; !known {
			index[c] = len(all)
			all = append(all, nil)
		}
		all[index[c]] = append(all[index[c]], b.candidateOf(x, sc))
	}
	for _, r := range all {
		r.heapify()
	}
	b.ZoneWork += len(l.Candidacies)
	if b.zoned == nil {
		b.zoned = map[zoneRankingKey][]ranking{}
	}
	b.zoned[key] = all
	return all
}
