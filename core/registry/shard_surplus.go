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
	left, all, r := loads{}, 0, &roster{}
	for _, sc := range scopes {
		if _, known := left[sc.shareKey()]; !known && g.pooled(sc) {
			left[sc.shareKey()] = g.surplus(sc, r)
			all += left[sc.shareKey()]
		}
	}
	if all == 0 {
		return nil
	}
	var loading []*scope
	for _, id := range core.SortedKeysWhere(g.opening, func(sc *scope) bool { return left[sc.shareKey()] > 0 }) {
		if sc := g.opening[id]; sc.Ask != nil {
			left[sc.shareKey()]--
		} else if g.pooled(sc) && free(sc) {
			loading = append(loading, sc)
		}
	}
	slices.SortFunc(loading, func(a, b *scope) int { return cmp.Compare(b.Fence, a.Fence) })
	return slices.DeleteFunc(loading, func(sc *scope) bool {
		left[sc.shareKey()]--
		return left[sc.shareKey()] < 0
	})
}

func (g *Registry) isSurplus(sc *scope) bool {
	return slices.Contains(g.surplusLoads([]*scope{sc}, g.rebalances), sc)
}
