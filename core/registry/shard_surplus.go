package registry

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
)

// A worker loads only a few shards at a time. This file finds the loads that others may take over, because they are probably queued.

// surplus returns how many unopened shards like sc its leader may give up, including those that are moving already.
func (g *Registry) surplus(sc *scope, r *roster) int {
	p := g.poolOf(sc, sc.IssuedWallNs, r, nobody)
	return p.Surplus(p.worker(sc.leader))
}

// mayBeSurplus reports whether the leader of an unopened pooled shard may give up any such shard. The plan chooses which.
func (g *Registry) mayBeSurplus(sc *scope) bool {
	return g.follows(surplusLoadsMove) && g.surplus(sc, &roster{}) > 0
}

// surplusLoads returns the unopened shards that the leaders of some scopes may give up, newest first. They are of the same sets, but
// need not be among those scopes. free says which may move at all.
func (g *Registry) surplusLoads(scopes []*scope, free func(*scope) bool) []*scope {
	if len(g.opening) == 0 || !g.follows(surplusLoadsMove) {
		return nil
	}
	most, all, r := loads{}, 0, &roster{}
	for _, sc := range scopes {
		if _, known := most[sc.shareKey()]; !known && g.pooled(sc) {
			most[sc.shareKey()] = g.surplus(sc, r)
			all += most[sc.shareKey()]
		}
	}
	if all == 0 {
		return nil
	}
	var loading []*scope
	taken := loads{}
	for _, id := range core.SortedKeysWhere(g.opening, func(sc *scope) bool { return most[sc.shareKey()] > 0 }) {
		if sc := g.opening[id]; sc.Ask != nil {
			taken[sc.shareKey()]++
		} else if g.pooled(sc) && free(sc) {
			loading = append(loading, sc)
		}
	}
	slices.SortFunc(loading, func(a, b *scope) int { return cmp.Compare(b.Fence, a.Fence) })
	return slices.DeleteFunc(loading, func(sc *scope) bool {
		key := sc.shareKey()
		taken[key]++
		return taken[key] > most[key] || taken[key] > g.surplus(sc, r) // a shard with fewer workers than its set's others has a larger share
	})
}

func (g *Registry) isSurplus(sc *scope) bool {
	return slices.Contains(g.surplusLoads([]*scope{sc}, g.rebalances), sc)
}
