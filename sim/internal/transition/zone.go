package transition

import (
	"cmp"
	"path"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// zoneName returns the zone of a session under a placement. It is empty if the session has none.
func zoneName(x *logpb.Session, p *logpb.Placement) string { return x.GetLabels()[p.GetLabel()] }

// zoneRank returns the place of a session's zone in the order of a placement. The lower place wins.
func zoneRank(x *logpb.Session, p *logpb.Placement) int {
	at := slices.Index(p.GetValues(), zoneName(x, p))
	switch {
	case p == nil, p.Spread && (at >= 0 || len(p.Values) == 0 && zoneName(x, p) != ""):
		return 0
	case at >= 0:
		return at
	}
	return core.MaxZones
}

// stable reports whether a session has been responsive for as long as a placement requires.
func stable(x *logpb.Session, p *logpb.Placement, wallNs int64) bool {
	return p == nil || time.Duration(wallNs-x.ResponsiveSinceNs).Abs() >= core.StableFor(p)
}

// noWorse reports whether a scope wants a session at least as much as its leader. It moves between the processes of its
// preferred member only under a placement.
func noWorse(x, leader *logpb.Session, sc *logpb.Scope) bool {
	p, preferred := sc.Spec.Placement, sc.Spec.PreferredMember
	has, _ := priority(leader, sc)
	gets, _ := priority(x, sc)
	return (p != nil || leader.MemberId != preferred) && cmp.Or(
		falseFirst(x.MemberId != preferred, leader.MemberId != preferred), zoneRank(x, p)-zoneRank(leader, p), cmp.Compare(has, gets)) <= 0
}

// sameFamily reports whether two scopes are spread together.
func (s *State) sameFamily(a, b *logpb.ScopeSpec) bool {
	return a.Placement.GetSpread() && b.Placement.GetSpread() && a.Placement.Label == b.Placement.Label &&
		a.Kind == b.Kind && a.Labels[core.LabelNamespace] == b.Labels[core.LabelNamespace] &&
		(a.Labels[core.LabelNamespace] != "" || path.Dir(a.Id) == path.Dir(b.Id))
}

// checkResponsiveSince checks the time from which a session's stability counts: its opening, or the end of a silence.
func (s *Step) checkResponsiveSince() {
	for _, x := range s.After.Sessions {
		had := s.Before.session(x.Id)
		restarts := had == nil || had.Noted && !x.Noted
		if same(had, x) || len(x.Stands) == 0 || restarts && x.ResponsiveSinceNs == s.WallNs {
			continue
		}
		if restarts || x.ResponsiveSinceNs != had.ResponsiveSinceNs && len(s.Outcome.Commands) == 1 {
			s.Fail(check.StableZoneProperty, "", "at revision %d and wall time %d, session %d counts as responsive since %d; the entry holds %v",
				s.After.Revision, s.WallNs, x.Id, x.ResponsiveSinceNs, s.Outcome.Commands)
		}
	}
}

// checkStable checks that rebalancing moves a scope to another zone only if its successor there is stable.
func (s *Step) checkStable(sc *logpb.Scope, from, to *logpb.Session, what string) {
	p := sc.Spec.Placement
	if to != nil && zoneName(to, p) != zoneName(from, p) && !stable(to, p, s.WallNs) {
		s.Fail(check.StableZoneProperty, sc.Spec.Id,
			"at revision %d, rebalancing %s %s to zone %q, where session %d has been responsive for %v of %v",
			s.After.Revision, what, sc.Spec.Id, zoneName(to, p), to.Id, time.Duration(s.WallNs-to.ResponsiveSinceNs), core.StableFor(p))
	}
}

// calledOff reports whether a pending rebalance must not end at a session, because that is gone, is unresponsive, or is
// in another zone and not stable.
func (s *Step) calledOff(had *logpb.Scope, to *logpb.Session) bool {
	p := had.Spec.Placement
	return p != nil && had.Ask.GetReason() == core.AskRebalance &&
		(to == nil || to.Noted || zoneName(to, p) != zoneName(s.Before.leader(had), p) && !stable(to, p, s.WallNs))
}

// declared returns the specification that a scope has after it was declared as spec.
func declared(spec *logpb.ScopeSpec, had *logpb.Scope) *logpb.ScopeSpec {
	p := spec.Placement
	switch {
	case p == nil && had != nil:
		p = had.Spec.Placement
	case p.GetLabel() == "":
		p = nil
	}
	want := proto.CloneOf(spec)
	want.Placement = p
	return want
}
