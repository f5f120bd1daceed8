package registry

import (
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A placement ranks the candidates of a scope by zone, which is the value of one of their labels. It adds three criteria
// to the election rule: whether the session is stable, the rank of its zone, and how many scopes of the family the zone
// leads. Elections and the rebalancer apply them; a placement moves nothing by itself.

// familyZone is one zone of a family of scopes that are spread together. They have the same kind and the same namespace.
// Scopes without a namespace must have the same path, which is their id up to the last slash.
type familyZone struct{ kind, namespace, path, label, zone string }

// zoneOf returns the zone of a session for this scope. It is empty if the scope has no placement.
func (s *scope) zoneOf(x *session) string { return x.Labels[s.Spec.Placement.GetLabel()] }

func (s *scope) spreads() bool { return s.Spec.Placement.GetSpread() }

func (g *Registry) familyZoneOf(sc *scope, x *session) familyZone {
	z := familyZone{kind: sc.Spec.Kind, namespace: sc.Spec.Labels[core.LabelNamespace], label: sc.Spec.Placement.Label, zone: sc.zoneOf(x)}
	if id := sc.Spec.Id; z.namespace == "" && g.follows(familiesByPath) {
		z.path = id[:strings.LastIndexByte(id, '/')+1]
	}
	return z
}

// recountSpread counts the families again, because a new protocol version may define them differently.
func (g *Registry) recountSpread() {
	clear(g.spread)
	for _, p := range g.state.Scopes {
		g.countSpread(g.scopes[p.Spec.Id], 1)
	}
}

// countSpread adds a led scope to the count of its zone (sign 1), or subtracts it (sign -1).
func (g *Registry) countSpread(sc *scope, sign int) {
	if sc.leader == nil || !sc.spreads() {
		return
	}
	z := g.familyZoneOf(sc, sc.leader)
	g.spread[z] += sign
	if g.spread[z] == 0 {
		delete(g.spread, z)
	}
}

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

// apart returns the distance between two wall times. Timers use it so that a clock that was set back cannot stop them.
func apart(aNs, bNs int64) time.Duration { return time.Duration(aNs - bNs).Abs() }

// stableFor reports whether the session has been responsive for d at wallNs.
func (s *session) stableFor(d time.Duration, wallNs int64) bool {
	return apart(wallNs, s.ResponsiveSinceNs) >= d
}

// restartStability records that a session is new, or has just responded again. Call editSession before.
func (g *Registry) restartStability(s *session) {
	if g.follows(stableSessions) {
		s.ResponsiveSinceNs = g.entry.WallNs
	}
}

// entersUnstableZone reports whether a move of the rebalancer would now take a scope from a session to another zone that
// is not stable. The zone may have flapped since the move was planned.
func (g *Registry) entersUnstableZone(sc *scope, asked *logpb.Ask, from, to *session) bool {
	p := sc.Spec.Placement
	if p == nil || asked.GetReason() != core.AskRebalance || asked.ToMember == "" {
		return false
	}
	return to == nil || to.Noted || sc.zoneOf(to) != sc.zoneOf(from) && !to.stableFor(core.StableFor(p), g.entry.WallNs)
}

// keepInZone elects the former leader of a scope again, or else the best candidate, because its successor is not stable.
func (g *Registry) keepInZone(sc *scope, former *session, ballot *ballot) {
	if _, may := g.candidateFor(former, sc); !may || former.Noted || g.state.Forming {
		g.fillBy(ballot)
		return
	}
	g.elect(sc, choice{winner: former, basis: core.BasisStable})
}

// rate returns a candidate with the criteria of the scope's placement added.
func (f *forecast) rate(c candidate, sc *scope) candidate {
	p := sc.Spec.Placement
	if p == nil || c.session == nil {
		return c
	}
	zone := sc.zoneOf(c.session)
	c.merit |= zoneRank(p, zone) << meritZoneShift
	there := sc.leader != nil && sc.zoneOf(sc.leader) == zone
	if there || c.session.stableFor(core.StableFor(p), f.wallNs) {
		c.merit |= meritStable
	}
	if p.Spread {
		z := f.g.familyZoneOf(sc, c.session)
		c.crowd = f.g.spread[z] + f.shifts[z]
		if there {
			c.crowd--
		}
	}
	return c
}

// shift counts a led scope for the zone of the session to which it is going to move.
func (f *forecast) shift(sc *scope, to *session) {
	if !sc.spreads() {
		return
	}
	f.shifts[f.g.familyZoneOf(sc, sc.leader)]--
	f.shifts[f.g.familyZoneOf(sc, to)]++
}

const (
	// maxZonings limits the divisions of slates that a ballot keeps, since every scope may have another placement.
	maxZonings = 64
	// zoneWorkPerElection is how many zones or stands a ballot examines in about the time of one plain election. An entry
	// elects fewer leaders if their placements use a label with many values.
	zoneWorkPerElection = 64
)

// zoning identifies the rankings into which placements divide a slate.
type zoning struct {
	field  field
	label  string
	stable time.Duration
}

// rankingsByZone divides the stands of a slate into rankings whose candidates the placement rates alike.
func (b *ballot) rankingsByZone(l *slate, sc *scope) []ranking {
	p := sc.Spec.Placement
	key := zoning{field{l, b.g.balancedSet(sc)}, p.Label, core.StableFor(p)}
	if all := b.zoned[key]; all != nil {
		return all
	}
	type class struct {
		zone   string
		stable bool
	}
	var all []ranking
	index := map[class]int{}
	for _, x := range l.stands {
		c := class{x.session.Labels[p.Label], x.session.stableFor(key.stable, b.wallNs)}
		if _, known := index[c]; !known {
			index[c] = len(all)
			all = append(all, nil)
		}
		all[index[c]] = append(all[index[c]], b.candidateOf(x, sc))
	}
	for _, r := range all {
		r.order()
	}
	b.zoneWork += len(l.stands)
	if b.zoned == nil {
		b.zoned = map[zoning][]ranking{}
	}
	b.zoned[key] = all
	return all
}

// resolvePlacements returns the specifications as they are to be stored. One without a placement keeps that of the
// declared scope, so that a program that knows nothing of placements does not remove it.
func (g *Registry) resolvePlacements(specs []*logpb.ScopeSpec) []*logpb.ScopeSpec {
	specs = slices.Clone(specs)
	for i, spec := range specs {
		p := spec.Placement
		if old := g.scopes[spec.Id]; p == nil && old != nil {
			p = old.Spec.Placement
		}
		if p.GetLabel() == "" {
			p = nil
		}
		if p != spec.Placement {
			specs[i] = shallowClone(spec)
			specs[i].Placement = p
		}
	}
	return specs
}

// AnySettling reports whether the passing of time alone may let a scope move after wallNs, because it waits for a
// session to become stable.
func (g *Registry) AnySettling(wallNs int64) (found bool) {
	if g.anyOnTrial(wallNs) {
		return true
	}
	if g.placements == 0 && len(g.unmet) == 0 {
		return false
	}
	youngest := core.MaxStableFor
	for _, s := range g.state.Sessions {
		youngest = min(youngest, apart(wallNs, s.ResponsiveSinceNs))
		found = found || len(g.unmet) > 0 && age(s, wallNs) < core.Probation
	}
	core.SortedKeysWhere(g.unmet, func(sc *scope) bool {
		found = found || min(youngest, apart(wallNs, sc.Assigned.LostNs)) < returnDelay(sc.Assigned)
		return false
	})
	return found || g.placements > 0 && slices.ContainsFunc(g.state.Scopes, func(sc *logpb.Scope) bool {
		return sc.Spec.Placement != nil && youngest < core.StableFor(sc.Spec.Placement)
	})
}
