package registry

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Each move of a plan expects those before it. If some of them are left out, the later ones may make the loads less even, and would
// be undone. This file judges them again.

// review compares the leader and the successor of planned moves by their loads now, counting the moves that are under way.
type review struct {
	forecast
	failed unfit
}

func (g *Registry) newReview(wallNs int64) *review {
	return &review{g.forecast(wallNs), g.newUnfit(wallNs)}
}

// holds reports whether the planner still has a reason for a move.
func (r *review) holds(sc *scope, to *session) bool {
	l := leadership{scope: sc}
	l.leader, _ = r.g.candidacy(sc.leader, sc)
	l.taker, _ = r.g.candidacy(to, sc)
	r.weigh(&l.taker, sc, 1)
	l.leader, l.taker = r.rate(l.leader, sc), r.rate(l.taker, sc)
	return l.taker.compareWish(&l.leader) > 0 || l.improves(&r.forecast, r.failed) ||
		sc.ownedBy(to) && l.returnsToOwner(&r.forecast, r.failed) || r.needsRescue(sc, r.failed)
}

// start counts a move as under way.
func (r *review) start(sc *scope, to *session) {
	r.loads.add(sc.leader, sc, -1)
	r.loads.add(to, sc, 1)
	r.shift(sc, to)
	r.failed.moved(sc)
}

// withoutMoves removes some moves from a plan, and those that make no sense without them.
func (g *Registry) withoutMoves(plan []*logpb.Transfer, wallNs int64, unwanted func(*logpb.Transfer) bool) []*logpb.Transfer {
	rest := slices.DeleteFunc(plan, unwanted)
	if len(rest) == len(plan) {
		return rest
	}
	return g.policy().stillUseful(rest, wallNs)
}

func (g currentPolicy) stillUseful(moves []*logpb.Transfer, wallNs int64) (useful []*logpb.Transfer) {
	r := g.newReview(wallNs)
	for _, m := range moves {
		if s, sc := g.sessions[core.SessionID(m.ToSession)], g.scopes[m.Scope]; r.holds(sc, s) {
			r.start(sc, s)
			useful = append(useful, m)
		}
	}
	return useful
}
