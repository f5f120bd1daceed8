package registry

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A shard that keeps failing passes from worker to worker. This file keeps each visit from displacing a healthy shard.

// retrying counts the failed shards that each session is loading. They will probably leave it again, so rebalancing must not
// move its open shards because of them.
func (g *Registry) retrying() loads {
	counts := loads{}
	for _, id := range core.SortedKeysWhere(g.opening, g.isRetrying) {
		counts.add(g.opening[id].leader, g.opening[id], 1)
	}
	return counts
}

func (g *Registry) isRetrying(sc *scope) bool {
	return sc.OpenFailed && sc.Ask == nil && g.policy().keepsLoading(sc)
}

// crashing is like retrying for leaders that report nothing. It counts the shards that have failed at their last leader, until
// they have run steadily at this one.
func (g *Registry) crashing(wallNs int64) loads {
	counts := loads{}
	for _, p := range g.state.Scopes {
		if !mayCrashAgain(p, wallNs) {
			continue
		}
		if sc := g.scopes[p.Spec.Id]; movable(sc) && g.pooled(sc) {
			counts.add(sc.leader, sc, 1)
		}
	}
	return counts
}

func mayCrashAgain(p *logpb.Scope, wallNs int64) bool {
	return p.FailedAttempts > 0 && !p.Opening && apart(wallNs, p.IssuedWallNs) < steadyAfter
}

// leavingBeside counts the failed shards at the leader of a scope that are no reason to move that scope. Crashing shards still
// make each other move, or none would be balanced after an outage.
func (f unfit) leavingBeside(sc *scope) int {
	n := f.retrying[sc.shareKey()]
	if f.g.isRetrying(sc) {
		n--
	}
	if !mayCrashAgain(sc.Scope, f.wallNs) {
		n += f.crashing[sc.shareKey()]
	}
	return n
}

// moved keeps a failed shard that the plan moves from being subtracted twice.
func (f unfit) moved(sc *scope) {
	if f.g.isRetrying(sc) {
		f.retrying.add(sc.leader, sc, -1)
	} else if mayCrashAgain(sc.Scope, f.wallNs) && f.g.pooled(sc) {
		f.crashing.add(sc.leader, sc, -1)
	}
}
