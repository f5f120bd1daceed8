package registry

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
)

// How protocol 8 treats slow loads. This is frozen, like shard_admission_v8.go.
//
// A worker that takes long to open a shard may be slow or hung, and the registry cannot tell which. It keeps its first step for
// as long as it likes, and operators are told.

// muchSlower is how many times longer than another worker a stalled one must take before that worker gets its shards.
const muchSlower = 4

// stalled reports whether a session has long been opening a shard of the same set as sc.
func (g *Registry) stalled(s *session, sc *scope, wallNs int64) bool {
	since := g.shareOf(s, sc).openingSince
	return len(since) > 0 && time.Duration(wallNs-since[0]) >= core.SlowOpening
}

// hangs reports whether a session has been stalled for much longer than any shard has taken it. The shards that it opened earlier
// then earn it nothing, because its database may have gone since.
func (g *Registry) hangs(s *session, sc *scope, wallNs int64) bool {
	return g.stalled(s, sc, wallNs-muchSlower*s.SlowestOpenNs)
}

// rescue plans moves of the shards that stalled workers have beyond their first steps, and returns the other scopes. A worker
// gets those in a cold start, before it is found to hang, or while no healthy one has room.
func (g policyV8) rescue(f *forecast, scopes []*scope, failed unfit, move func(leadership)) []*scope {
	ballot := f.ballot()
	return slices.DeleteFunc(scopes, func(sc *scope) bool {
		late := sc.openingFor(f.wallNs) - core.SlowOpening
		if late < 0 || !g.pooled(sc) {
			return false
		}
		if !g.hangs(sc.leader, sc, f.wallNs) || g.shareOf(sc.leader, sc).opening+f.loads[loadKey{sc.leader, sc.set}] <= firstMoves {
			return false
		}
		taker := ballot.best(sc, failed.orLeader(sc).or(func(s *session) bool {
			return g.shareOf(s, sc).open() == 0 || s.SlowestOpenNs == 0 || time.Duration(s.SlowestOpenNs) > late/muchSlower ||
				g.stalled(s, sc, f.wallNs)
		}))
		if taker.mayFollow() {
			f.loads.add(sc.leader, sc, -1)
			move(leadership{scope: sc, taker: taker})
		}
		return taker.mayFollow()
	})
}
