package registry

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// The admission rule of protocols 7 and 8, which is frozen. Old entries, unfinished upgrades and direct mode before `store upgrade`
// reach it, and recorded logs guard it. Sessions report nothing in protocol 7.
//
// In each set, a worker may be preparing for or opening as many shards as it has open, and at least
// firstMoves. After a failure it gets none for a while (shard_failure.go), and then starts again with firstMoves.
//
// A shard whose leader can keep it waits for that room. Any other goes to the candidates with the best standing, so it is never
// vacant because of this rule.

// firstMoves is how many shards move to a process before it has served one.
const firstMoves = 2

// standing ranks the candidates of a shard that needs a leader now. Lower is better.
type standing int

const (
	proven    standing = iota // it has opened shards of the set, or reports nothing
	untried                   // it has room in its first step, and counts as proven until that is full
	stumbling                 // it has failed or hangs, but still serves shards of the set
	unproven                  // it has not opened any shard of its first step
	failing                   // it has failed, and serves none
)

// admission is the answer of the admission rule.
type admission struct {
	more     int      // how many more shards may begin to move to the session
	why      Obstacle // what limits that
	standing standing
}

// admit says how many more scopes like sc a session may take at wallNs, and why.
func (g *Registry) admit(s *session, sc *scope, wallNs int64) admission {
	if !g.onReports(s, sc) {
		return admission{g.step(s, sc, wallNs), ObstacleQueued, proven}
	}
	has := g.shareOf(s, sc)
	a := admission{firstMoves - has.pending(), ObstacleOpening, unproven}
	switch {
	case s.pausedV8(wallNs):
		a = admission{0, ObstacleFailing, failing}
	case s.suspectV8(wallNs):
		if a.more -= has.open(); a.more <= 0 {
			return admission{a.more, ObstacleQueued, unproven}
		}
	case s.retriesV8(), g.hangs(s, sc, wallNs):
	case has.open() > 0, sc.ownedBy(s) && (s.Resumed || s.SlowestOpenNs != 0): // only an outage or a cordon has taken its shards
		return admission{max(firstMoves, has.open()) - has.pending(), ObstacleOpening, proven}
	}
	if a.more > 0 {
		a.standing = untried
	} else if has.open() > 0 {
		a.standing = stumbling
	}
	return a
}

// bestStanding returns the best standing, down to untried, among the responsive candidates of a shard, except for some. It is
// failing if there are none.
func (g *Registry) bestStanding(sc *scope, wallNs int64, except exclusion) standing {
	for best := untried; best < failing; best++ {
		if g.canBeLed(sc, except.or(unresponsive).or(g.worseThan(best, sc, wallNs))) {
			return best
		}
	}
	return failing
}

func (g *Registry) worseThan(limit standing, sc *scope, wallNs int64) exclusion {
	return func(s *session) bool { return len(s.reported) > 0 && g.admit(s, sc, wallNs).standing > limit }
}

// unearned selects the sessions that a scope passes over, because a candidate outside except has a better standing.
func (g *Registry) unearned(sc *scope, wallNs int64, except exclusion) exclusion {
	if g.reporters == 0 || !g.pooled(sc) {
		return nobody
	}
	return g.worseThan(g.bestStanding(sc, wallNs, except), sc, wallNs)
}

// avoidedFor returns the sessions that the election for a scope passes over, because another can take it. A process that is
// just back from an outage leads least, but needs its room for its own shards.
func (b *ballot) avoidedFor(sc *scope) exclusion {
	foreign, unearned := b.g.missesOwner(sc), b.unearned(sc)
	avoided := func(s *session) bool { return foreign && s.justResumedV8(b.wallNs) || b.avoided != nil && b.avoided(s) }
	if b.g.canBeLed(sc, unearned.or(unresponsive).or(avoided)) {
		return unearned.or(avoided)
	}
	return unearned
}

// unearned is like [Registry.unearned]. In a cold start the unproven workers take part until the deadline, and also then unless
// they are a minority. The first worker to open a shard would otherwise get all that are left.
func (b *ballot) unearned(sc *scope) exclusion {
	g := b.g
	if g.reporters > 0 && sc.leader == nil && (b.mayWait(sc) || sc.WaitingSinceNs != 0 && !b.mostAreProven(sc)) {
		if worse := g.worseThan(unproven, sc, b.wallNs); g.canBeLed(sc, worse.or(unresponsive)) {
			return worse
		}
		return nobody
	}
	// A session that cannot win must not exclude the others.
	return g.unearned(sc, b.wallNs, b.cannotWin(sc))
}

// mostAreProven reports whether over half of the responsive candidacies for a shard are those of proven sessions.
func (f *forecast) mostAreProven(sc *scope) bool {
	lead := 0
	for _, l := range f.g.slates.selecting(sc) {
		for _, x := range l.stands {
			switch {
			case x.session.Noted:
			case f.g.admit(x.session, sc, f.wallNs).standing == proven:
				lead++
			default:
				lead--
			}
		}
	}
	return lead > 0
}

// noHeirs selects the sessions that a handover without a named successor passes over.
func (g *Registry) noHeirs(sc *scope, wallNs int64) exclusion {
	return g.unearned(sc, wallNs, sc.noHeir).or(sc.noHeir)
}

// heirsAreOnTrial reports whether a led shard has successors, none of which has earned it.
func (g *Registry) heirsAreOnTrial(sc *scope, wallNs int64) bool {
	return g.reporters > 0 && g.pooled(sc) && g.canMove(sc) && g.bestStanding(sc, wallNs, sc.noHeir) > untried
}

// mayPrepare returns for how many more scopes like sc a session may be asked to prepare now.
func (g *Registry) mayPrepare(s *session, sc *scope) int {
	if !g.pooled(sc) || !s.Prepares {
		return core.MaxLeads
	}
	return max(8, s.shards/4) - len(s.preparing)
}

func (g *Registry) busy(s *session, sc *scope) bool { return g.mayPrepare(s, sc) <= 0 }

// heirsAreBusy reports whether a led scope has successors, all of which must first prepare for other scopes.
func (g *Registry) heirsAreBusy(sc *scope, wallNs int64) bool {
	return g.preparers > 0 && g.canMove(sc) && !g.canMoveExcept(sc, g.noHeirs(sc, wallNs).or(func(x *session) bool { return g.busy(x, sc) }))
}

func (g policyV8) nextStep(plan []*logpb.Transfer, n int, wallNs int64) (moves []*logpb.Transfer) {
	taken := loads{}
	for _, m := range plan {
		s, sc := g.sessions[core.SessionID(m.ToSession)], g.scopes[m.Scope]
		all := taken[loadKey{session: s}]
		like := all
		if g.onReports(s, sc) {
			like = taken[loadKey{s, sc.set}]
		}
		if len(moves) < n && like < g.admit(s, sc, wallNs).more && all < g.mayPrepare(s, sc) && !g.awaitsOwnShards(s, sc, wallNs) {
			moves = append(moves, m)
			taken.add(s, sc, 1)
		}
	}
	return moves
}

// planLimit returns how many shards like sc one plan may give a reporting session. A healthy worker is planned its whole
// share, and takes it in steps. A share that waited for a broken one would leave the others uneven.
func (g policyV8) planLimit(f unfit, s *session, sc *scope) int {
	if s.retriesV8() || s.pausedV8(f.wallNs) || g.stalled(s, sc, f.wallNs) {
		return g.admit(s, sc, f.wallNs).more
	}
	return core.MaxLeads
}

func (g policyV8) heldBack(s *session, sc *scope, wallNs int64) Obstacle {
	switch a := g.admit(s, sc, wallNs); {
	case a.more > 0 || !g.onReports(s, sc):
		return ""
	case a.why == ObstacleOpening && g.stalled(s, sc, wallNs):
		return ObstacleStalled
	default:
		return a.why
	}
}

// step returns how many more scopes like sc may begin to move to a session that reports nothing.
func (g *Registry) step(s *session, sc *scope, wallNs int64) int {
	if !g.pooled(sc) || s.shards >= 32 || age(s.Session, wallNs) >= core.Probation || g.isNode(s) {
		return core.MaxLeads
	}
	served := len(core.SortedKeysWhere(s.leads, func(led *scope) bool {
		return led.isShard() && apart(wallNs, led.IssuedWallNs) >= 1500*time.Millisecond
	}))
	return served + max(served, firstMoves) - s.shards - g.incoming[s.Id]
}

func (g policyV8) chooseHeir(sc *scope) (s *session) {
	if g.canMove(sc) {
		except := g.noHeirs(sc, g.entry.WallNs)
		s = g.heirsBallot().best(sc, except).session
		if s != nil && g.busy(s, sc) && !g.heirsAreBusy(sc, g.entry.WallNs) {
			s = g.heirsBallot().best(sc, func(x *session) bool { return except(x) || g.busy(x, sc) }).session
		}
	} else if g.follows(siblingsPrepare) && !g.state.Forming {
		except := exclusion(func(x *session) bool { return x == sc.leader || x.Noted })
		s = g.heirsBallot().best(sc, except.or(g.unearned(sc, g.entry.WallNs, except))).session
	}
	return s
}
