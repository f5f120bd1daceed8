package format1

import (
	"cmp"
	"hash/fnv"
	"maps"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// elect fills the vacancies that have a candidate, in the order of their ids.
func (g *replay) elect() {
	if g.Forming {
		return
	}
	for _, id := range core.SortedKeys(g.electable) {
		if winner := g.best(g.electable[id], ""); winner != nil {
			g.install(g.electable[id], winner)
		}
	}
	clear(g.electable)
}

// reconsiderVacancies is called when a member may have become eligible.
func (g *replay) reconsiderVacancies() { maps.Copy(g.electable, g.vacant) }

// best returns the winner among the sessions of a member, or among all if member is empty; nil: nobody is eligible.
func (g *replay) best(sc *logpb.Scope, member string) (winner *session) {
	var winning int32
	for _, s := range g.sessions {
		priority, eligible := g.eligible(s, sc)
		if !eligible || member != "" && s.MemberId != member {
			continue
		}
		if winner == nil || compareCandidates(sc, s, winner, cmp.Compare(priority, winning)) > 0 {
			winner, winning = s, priority
		}
	}
	return winner
}

// compareCandidates is the election rule. It is positive if a wins over b.
func compareCandidates(sc *logpb.Scope, a, b *session, byPriority int) int {
	load := func(s, other *session) uint64 { return uint64(len(s.leads)+1) * uint64(max(other.Weight, 1)) } //nolint:gosec // not negative
	return cmp.Or(
		prefer(a.Id != sc.ResignedBy, b.Id != sc.ResignedBy),
		prefer(!a.Noted, !b.Noted),
		prefer(a.MemberId == sc.Spec.PreferredMember, b.MemberId == sc.Spec.PreferredMember),
		byPriority,
		cmp.Compare(load(b, a), load(a, b)),
		cmp.Compare(rendezvous(sc.Spec.Id, a.MemberId), rendezvous(sc.Spec.Id, b.MemberId)),
		cmp.Compare(a.Id, b.Id),
	)
}

func prefer(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

func rendezvous(scope, member string) uint64 {
	fnv1a := fnv.New64a()
	fnv1a.Write([]byte(scope + "\xff" + member))
	h := fnv1a.Sum64()
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

func (g *replay) eligible(s *session, sc *logpb.Scope) (priority int32, ok bool) {
	if g.Cordoned[s.MemberId] || g.Observed[s.MemberId] != nil {
		return 0, false
	}
	return priorityFor(s.Stands, sc.Spec)
}

// priorityFor returns the highest priority of the stands that select a scope.
func priorityFor(stands []*logpb.Stand, spec *logpb.ScopeSpec) (priority int32, selected bool) {
	for _, st := range stands {
		if selects(st.Selector, spec) && (!selected || st.Priority > priority) {
			priority, selected = st.Priority, true
		}
	}
	return priority, selected
}

func selects(sel *logpb.Selector, spec *logpb.ScopeSpec) bool {
	matches := func(wanted, have string) bool { return wanted == "" || wanted == have }
	if !matches(sel.GetId(), spec.Id) || !matches(sel.GetKind(), spec.Kind) || !matches(sel.GetNamespace(), spec.Labels[core.LabelNamespace]) {
		return false
	}
	for key, wanted := range sel.GetLabels() {
		if have, ok := spec.Labels[key]; !ok || have != wanted {
			return false
		}
	}
	return true
}

func (g *replay) install(sc *logpb.Scope, s *session) {
	sc.Term, sc.Leader, sc.Fence, sc.IssuedWallNs, sc.Failover = sc.Term+1, s.Id, g.NextFence, g.wallNs, sc.Spec.Failover
	g.NextFence++
	if sc.ResignedBy == s.Id {
		sc.ResignedBy = 0
	}
	s.leads[sc.Spec.Id] = sc
	delete(g.vacant, sc.Spec.Id)
	delete(g.electable, sc.Spec.Id)
	g.record(core.EventElected, sc, "elected")
}

// vacate ends a leadership, and removes the scope if it is being retired.
func (g *replay) vacate(sc *logpb.Scope, kind core.EventKind, reason string) {
	retired := retiring(sc)
	if retired {
		kind = core.EventLost
	}
	g.record(kind, sc, reason)
	g.setAsk(sc, nil)
	delete(g.sessions[sc.Leader].leads, sc.Spec.Id)
	sc.Leader, sc.VacantSinceNs = 0, g.wallNs
	g.vacant[sc.Spec.Id], g.electable[sc.Spec.Id] = sc, sc
	if retired {
		g.removeScope(sc)
	}
}

func (g *replay) failOverFast(s *session) {
	for _, id := range core.SortedKeys(s.leads) {
		sc := s.leads[id]
		if sc.Failover != logpb.ScopeSpec_FAILOVER_FAST || retiring(sc) || g.Forming {
			continue
		}
		if winner := g.best(sc, ""); winner != nil && !winner.Noted {
			g.vacate(sc, core.EventExpired, "session-silent")
			g.install(sc, winner)
		}
	}
}
