package registry

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A scope should move to the best other candidate, which may be a process of the same member, by the election rule, if
//
//   - the scope prefers that member or its zone, or it stands with a higher priority than the leader, or
//   - these are equal, and the move spreads the scope's family more evenly over the zones, or
//   - that is equal too, and the move evens out their loads; see relieves.
//
// A shard also returns to its former owner, once, if that leaves the loads no less even.
//
// So no scope moves back and forth. A scope stays if its leader was asked to hand it over already,
// is its preferred member, is running a job, no longer stands for it or is cordoned. An assigned scope stays too,
// as long as its assignee has a session.
// A scope with a placement enters another zone only by a stable session. Nothing moves to a session that backs
// off from a scope that another session leads: a process that fails at one shard would be given the next.

// PlanRebalance plans the moves that restore balance: the fewest possible if every member stands for
// every scope. Otherwise a few more may follow, since a plan moves no scope twice. Each move makes
// sense after those before it, whether or not the later ones are made.
// It also moves scopes that an operator has placed.
func (g *Registry) PlanRebalance() []*logpb.Transfer { return g.PlanRebalanceAt(math.MaxInt64) }

// PlanRebalanceAt is like [Registry.PlanRebalance], but skips the scopes for which no successor could
// prepare shortly before wallNs, a time in Unix nanoseconds. It gives nothing to a worker that is still opening its first shards.
func (g *Registry) PlanRebalanceAt(wallNs int64) []*logpb.Transfer {
	scopes, _ := g.examineForBalance(0, len(g.state.Scopes), func(sc *scope) bool { return g.rebalances(sc) && !sc.awaitsRetry(wallNs) })
	return g.withoutMoves(g.plan(scopes, wallNs), wallNs, func(m *logpb.Transfer) bool { // these moves are not made in steps
		return !g.takesWholeShare(g.sessions[core.SessionID(m.ToSession)], g.scopes[m.Scope], wallNs)
	})
}

// PlanMoves is PlanRebalance for planWindow scopes. from is 0 for the first ones; next is where to
// continue, 0 after the last.
func (g *Registry) PlanMoves(from int) (moves []*logpb.Transfer, next int) {
	return g.PlanMovesAt(from, math.MaxInt64)
}

// PlanMovesAt is like [Registry.PlanMoves], for automatic rebalancing at wallNs, a time in Unix
// nanoseconds. It skips the scopes that an operator has placed, and those for which no successor
// could prepare shortly before.
func (g *Registry) PlanMovesAt(from int, wallNs int64) (moves []*logpb.Transfer, next int) {
	scopes, next := g.examineForBalance(from, planWindow, func(sc *scope) bool { return g.rebalances(sc) && !sc.awaitsRetry(wallNs) && !sc.placed(wallNs) })
	return g.withoutBlocked(g.plan(scopes, wallNs), wallNs), next
}

// planWindow is how many scopes a registrar examines at once, which takes a few milliseconds.
const planWindow = 1024

func movable(sc *scope) bool { return sc.leader != nil && sc.Ask == nil && !sc.orphaned() }

// rebalances reports whether rebalancing may move a scope. A move would end the run of a job.
func (g *Registry) rebalances(sc *scope) bool {
	return movable(sc) && !g.reserved(sc) && !running(g.jobs.get(sc.Spec.Id))
}

// examineForBalance is like examine, but leaves out the loads that must finish. Up to n surplus loads come first, because moving them
// interrupts no service.
func (g *Registry) examineForBalance(from, n int, wanted func(sc *scope) bool) (found []*scope, next int) {
	found, next = g.examine(from, n, wanted)
	surplus, listed := g.surplusLoads(found, wanted), map[*scope]bool{}
	surplus = surplus[:min(len(surplus), n)]
	for _, sc := range surplus {
		listed[sc] = true
	}
	return append(surplus, slices.DeleteFunc(found, func(sc *scope) bool { return listed[sc] || g.policy().keepsLoading(sc) })...), next
}

// examine returns those of the next n scopes that wanted accepts, sorted by id.
func (g *Registry) examine(from, n int, wanted func(sc *scope) bool) (found []*scope, next int) {
	if next = from + n; next >= len(g.state.Scopes) {
		from, next = min(from, len(g.state.Scopes)), 0
	}
	for _, p := range g.state.Scopes[from:cmp.Or(next, len(g.state.Scopes))] {
		if sc := g.scopes[p.Spec.Id]; wanted(sc) {
			found = append(found, sc)
		}
	}
	return g.electionOrder(found), next
}

// forecast counts pending transfers as done.
func (g *Registry) forecast(wallNs int64) forecast {
	f := forecast{g: g, wallNs: wallNs, loads: loads{}, shifts: map[familyZone]int{}}
	for _, name := range core.SortedKeysWhere(g.asked, func(sc *scope) bool { return sc.Ask.ToMember != "" || sc.Ask.Preparing != 0 }) {
		sc := g.asked[name]
		to := g.sessions[core.SessionID(sc.Ask.Preparing)]
		if to == nil {
			to = g.named(successorIn(sc.Ask), sc)
		}
		if to != nil {
			f.loads.add(sc.leader, sc, -1)
			f.loads.add(to, sc, 1)
			f.shift(sc, to)
		}
	}
	return f
}

// leadership is a scope with its leader and who should take it over, as candidates.
type leadership struct {
	scope         *scope
	leader, taker candidate
}

// unfit finds the sessions to which one plan must not move a scope.
type unfit struct {
	g        *Registry
	wallNs   int64
	failing  map[*session]bool         // caches session.failing
	limits   map[loadKey]int           // caches planLimit
	shards   loads                     // that the plan moves to the session
	retrying loads                     // see [Registry.retrying]
	crashing loads                     // see [Registry.crashing]
	patience map[loadKey]time.Duration // caches Pool.Patience
	roster   *roster
}

func (g *Registry) newUnfit(wallNs int64) unfit {
	return unfit{g, wallNs, map[*session]bool{}, map[loadKey]int{}, loads{}, g.retrying(), g.crashing(wallNs), map[loadKey]time.Duration{}, &roster{}}
}

// orLeader excludes the leader of a scope, and the sessions that are failing or would exceed their limits.
func (f unfit) orLeader(sc *scope) exclusion {
	return func(s *session) bool {
		if f.g.exceedsCapacity(s, sc, f.shards[loadKey{session: s}]+1) || f.atLimit(s, sc) {
			return true
		}
		if len(s.resting) == 0 {
			return s == sc.leader
		}
		if _, known := f.failing[s]; !known {
			f.failing[s] = s.failing()
		}
		return f.failing[s] || s == sc.leader
	}
}

func (f unfit) atLimit(s *session, sc *scope) bool {
	if !f.g.onReports(s, sc) {
		return false
	}
	key := loadKey{s, sc.set}
	if _, known := f.limits[key]; !known {
		f.limits[key] = f.g.policy().planLimit(f, s, sc)
	}
	return f.shards[key] >= f.limits[key]
}

// plan plans moves of the given scopes, at most one for each.
func (g *Registry) plan(scopes []*scope, wallNs int64) (moves []*logpb.Transfer) {
	if g.state.Forming {
		return nil
	}
	f, failed := g.forecast(wallNs), g.newUnfit(wallNs)
	move := func(l leadership) {
		f.loads.add(l.taker.session, l.scope, 1)
		if l.scope.isShard() {
			failed.shards.add(l.taker.session, l.scope, 1)
		}
		failed.moved(l.scope)
		f.shift(l.scope, l.taker.session)
		moves = append(moves, &logpb.Transfer{
			Scope: l.scope.Spec.Id, Fence: l.scope.Fence, ToMember: l.taker.session.MemberId, ToSession: l.taker.session.Id, Reason: core.AskRebalance,
		})
	}
	untried, tried := g.byFailedPrepare(g.policy().rescue(&f, scopes, failed, move))
	g.balance(untried, f, failed, move)
	g.balance(tried, f, failed, move)
	return moves
}

// byFailedPrepare separates the shards for which a successor has failed to prepare, and sorts them by that time. They move only if the
// others do not suffice, or a few large shards would take up every step of a new worker.
func (g *Registry) byFailedPrepare(scopes []*scope) (untried, tried []*scope) {
	for _, sc := range scopes {
		if sc.Hold.GetRetryAfter() != 0 && g.pooled(sc) && g.follows(longPrepares) {
			tried = append(tried, sc)
		} else {
			untried = append(untried, sc)
		}
	}
	slices.SortStableFunc(tried, func(a, b *scope) int { return cmp.Compare(a.Hold.RetryAfter, b.Hold.RetryAfter) })
	return untried, tried
}

// balance calls move for those of the scopes that should move.
func (g *Registry) balance(scopes []*scope, f forecast, failed unfit, move func(leadership)) {
	loads := f.loads
	// Scopes that are wanted more elsewhere must move in any case, so they go first.
	wanted, others := g.leaderships(scopes, f, failed)
	for _, l := range wanted {
		loads.add(l.leader.session, l.scope, -1)
	}
	ballot := f.ballot()
	for _, l := range wanted {
		if l.taker = ballot.best(l.scope, failed.orLeader(l.scope)); l.taker.mayFollow() && l.taker.compareWish(&l.leader) > 0 {
			move(l)
		} else { // the better candidates have no room left
			loads.add(l.leader.session, l.scope, 1)
		}
	}
	others = slices.DeleteFunc(others, func(l leadership) bool {
		returns := l.returnsToOwner(&f, failed)
		if returns {
			loads.add(l.leader.session, l.scope, -1)
			move(l)
		}
		return returns
	})
	// Then those who lead most give scopes to those who lead least. Who gave some may have room for
	// others, which only the next ballot notices.
	for {
		ballot := f.ballot()
		var leave, stay []leadership
		for _, l := range others {
			if l.unbalanced(&ballot, failed) {
				leave = append(leave, l)
			} else {
				stay = append(stay, l)
			}
		}
		if len(leave) == 0 {
			return
		}
		sortByLoad(leave)
		g.sortByCrowd(leave)
		for _, l := range leave {
			if l.unbalanced(&ballot, failed) {
				loads.add(l.leader.session, l.scope, -1)
				move(l)
			} else {
				stay = append(stay, l)
			}
		}
		others = stay
	}
}

// leaderships returns the scopes that another session can take over: those for which it is preferred
// or has a higher priority than the leader, and those for which it is equal.
func (g *Registry) leaderships(scopes []*scope, f forecast, failed unfit) (wanted, others []leadership) {
	ballot := f.ballot()
	for _, sc := range scopes {
		leader, stands := g.candidateFor(sc.leader, sc)
		if !stands || leader.merit&meritPreferred != 0 && sc.Spec.Placement == nil {
			continue
		}
		leader = f.rate(leader, sc)
		best := ballot.best(sc, failed.orLeader(sc))
		if !best.mayFollow() || sc.Spec.Placement != nil && best.merit&meritStable == 0 {
			continue
		}
		switch wish := best.compareWish(&leader); {
		case wish > 0:
			wanted = append(wanted, leadership{scope: sc, leader: leader})
		case wish == 0:
			others = append(others, leadership{scope: sc, leader: leader})
		}
	}
	return wanted, others
}

// unbalanced finds the best taker and reports whether its zone leads fewer of the scope's family or, if that is equal,
// whether the move evens out their loads.
func (l *leadership) unbalanced(b *ballot, failed unfit) bool {
	l.taker = b.best(l.scope, failed.orLeader(l.scope))
	return l.improves(&b.forecast, failed)
}

// improves is the comparison of unbalanced for a taker that is already weighed and rated.
func (l *leadership) improves(f *forecast, failed unfit) bool {
	f.weigh(&l.leader, l.scope, -1-failed.leavingBeside(l.scope))
	l.leader = f.rate(l.leader, l.scope)
	return l.taker.mayFollow() && l.taker.compareWish(&l.leader) >= 0 &&
		(l.taker.crowd < l.leader.crowd || l.taker.crowd == l.leader.crowd && l.taker.relieves(&l.leader))
}

// sortByLoad puts the scopes of those first who lead most, counting each scope as given up before the
// next one. Of one leader's scopes those come first whose takers lead least.
func sortByLoad(all []leadership) {
	slices.SortStableFunc(all, func(a, b leadership) int { return a.taker.compareLoad(&b.taker) })
	given := loads{}
	for i := range all {
		leader, sc := &all[i].leader, all[i].scope
		leader.load -= uint64(given[loadKey{session: leader.session}])
		leader.share -= min(leader.share, uint64(given[loadKey{leader.session, sc.set}]))
		given.add(leader.session, sc, 1)
	}
	slices.SortStableFunc(all, func(a, b leadership) int { return b.leader.compareLoad(&a.leader) })
}

// sortByCrowd puts the scopes first whose zones lead most of their families, counting each scope as given up before the
// next one. Otherwise one zone would give up too many, and get some back.
func (g *Registry) sortByCrowd(all []leadership) {
	given := map[familyZone]int{}
	for i := range all {
		if l := &all[i]; l.scope.spreads() {
			zone := g.familyZoneOf(l.scope, l.leader.session)
			l.leader.crowd -= given[zone]
			given[zone]++
		}
	}
	slices.SortStableFunc(all, func(a, b leadership) int { return cmp.Compare(b.leader.crowd, a.leader.crowd) })
}
