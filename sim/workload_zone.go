package sim

import (
	"math/rand/v2"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
)

// With [Scenario.Zones], members have a zone, and operators declare which zones the scopes prefer and drain zones.

const zoneLabel = "zone"

func zoneName(i int) string { return string(rune('a' + i)) }

// zone is the member's zone. Every fifth member has none.
func (m *member) zone() string {
	if zones := m.w.scenario.Zones; zones > 0 && m.index%5 != 4 {
		return zoneName(m.index % zones)
	}
	return ""
}

func (l *workload) beginZones() {
	s := &l.w.scenario
	if s.Zones > 0 {
		l.w.After(spread(l.rng, sec), l.placeAll)
		l.every(s.Workload.ZoneEvery.D(), l.touchZone)
	}
}

// placeAll gives all shards one placement, and each other scope its own. It tries again if that is refused, as it is
// before protocol 5.
func (l *workload) placeAll() {
	s, shards := &l.w.scenario, l.placement()
	specs := make([]*logpb.ScopeSpec, min(s.Scopes, maxShadowed))
	for i := range specs {
		specs[i] = l.spec(i)
		if specs[i].Placement = shards; i == 0 || i%3 == 1 {
			specs[i].Placement = l.placement()
		}
	}
	l.order(declaration(specs...)).then = func(r *logpb.Result) {
		if r.Code != "" && !l.w.nemesis.over {
			l.w.After(spread(l.rng, 2*sec), l.placeAll)
		}
	}
}

// placement draws an order of zones, or a set over which to spread. It may list a zone that has no member.
func (l *workload) placement() *logpb.Placement {
	zones := l.w.scenario.Zones
	p := &logpb.Placement{Label: zoneLabel, Spread: l.rng.IntN(2) == 0, StableNs: stableFor(l.rng)}
	for _, i := range l.rng.Perm(zones + 1)[:1+l.rng.IntN(zones+1)] {
		p.Values = append(p.Values, zoneName(i))
	}
	if p.Spread && l.rng.IntN(2) == 0 {
		p.Values = nil
	}
	return p
}

func stableFor(rng *rand.Rand) *int64 {
	return pick(rng, nil, new(int64), new(int64(sec)), new(int64(2*sec)), new(int64(3*sec)), new(int64(6*sec)))
}

// touchZone drains a zone for a while, or changes or removes the placement of a scope.
func (l *workload) touchZone() {
	s := &l.w.scenario
	if l.rng.IntN(2) == 0 {
		l.cordonGroup(&logpb.Cordon{Label: zoneLabel + "=" + zoneName(l.rng.IntN(s.Zones))}, 6)
		return
	}
	spec := l.spec(l.rng.IntN(s.Scopes))
	if spec.Placement = l.placement(); l.rng.IntN(6) == 0 {
		spec.Placement = &logpb.Placement{}
	}
	l.order(declaration(spec))
}

// flapZone makes all members of a zone fail together, up to three times within d. They crash, or are cut off.
func (n *nemesis) flapZone(d time.Duration) {
	zone, times := n.anyMember().zone(), 1+n.rng.IntN(3)
	each := d / time.Duration(times)
	for i := range times {
		n.w.After(time.Duration(i)*each, func() {
			if !n.over {
				n.loseZone(zone, each/2)
				n.w.healthChanged()
			}
		})
	}
}

func (n *nemesis) loseZone(zone string, d time.Duration) {
	crashes := n.rng.IntN(3) == 0
	n.w.tracef("", "zone %q is lost for %v", zone, d)
	for _, m := range n.w.members {
		switch {
		case m.zone() != zone:
		case !crashes:
			n.cutLinks(n.linksOf(m), d)
		case m.Up:
			n.w.stats.MemberCrashes++
			m.Kill()
		}
	}
}

func invalidOfZones() []invalidCommand {
	place := func(p *logpb.Placement) *logpb.DeclareScopes {
		return &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{{Id: "a", Placement: p}}}
	}
	return []invalidCommand{
		{"placement", place(&logpb.Placement{Label: zoneLabel})},
		{"placement.label", place(&logpb.Placement{Spread: true})},
		{"placement.values", place(&logpb.Placement{Label: zoneLabel, Values: []string{"a", "a"}})},
		{"placement.stableFor", place(&logpb.Placement{Label: zoneLabel, Spread: true, StableNs: new(int64(-1))})},
		{"label", &logpb.Cordon{Label: zoneLabel, Cordoned: true}},
		{"process", &logpb.Cordon{MemberId: "a", Process: "a/b", Cordoned: true}},
		{"process", &logpb.OpenSession{MemberId: "invalid", TtlNs: int64(sec), Process: "a b"}},
		{"toMember", &logpb.Transfer{Scope: "a", ToProcess: "a"}},
		{"toProcess", &logpb.Transfer{Scope: "a", ToMember: "a", ToProcess: "a", ToSession: 1}},
	}
}
