package transition

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

func (s *State) isShard(sc *logpb.Scope) bool {
	return sc.Spec.Kind == core.KindShard
}

// pooled reports whether a scope is a shard that no session names.
func (s *State) pooled(sc *logpb.Scope) bool { return s.isShard(sc) && !s.named(sc.Spec.Id) }

func (s *State) countShards(such func(*logpb.Scope) bool) int {
	return lists.Count(s.Scopes, func(sc *logpb.Scope) bool { return s.isShard(sc) && such(sc) })
}

// capacity returns the capacity of a session if it applies to a scope, or 0.
func (s *State) capacity(x *logpb.Session, sc *logpb.Scope) int {
	if !s.isShard(sc) {
		return 0
	}
	return core.CapacityOf(x.GetLabels())
}

func receiver(sc *logpb.Scope) uint64 {
	return cmp.Or(sc.GetAsk().GetPreparing(), sc.GetAsk().GetToSession())
}

func occupies(sc *logpb.Scope, x *logpb.Session) bool {
	return sc.GetLeader() == x.Id || receiver(sc) == x.Id
}

// hasRoom reports whether a session's limits allow it to take a scope.
func (s *Step) hasRoom(at *State, x *logpb.Session, sc *logpb.Scope) bool {
	most := at.capacity(x, sc)
	return !s.full(at.led[x.Id]) && (most == 0 || at.countShards(func(o *logpb.Scope) bool { return o.Spec.Id != sc.Spec.Id && occupies(o, x) }) < most)
}

// LacksRoom reports whether a shard has candidates, all of which have reached their capacities.
func LacksRoom(at *State, sc *logpb.Scope) bool {
	s := &Step{After: at}
	return sc.Leader == 0 && slices.ContainsFunc(at.Sessions, func(x *logpb.Session) bool { return at.eligible(x, sc) }) &&
		!slices.ContainsFunc(at.Sessions, func(x *logpb.Session) bool { return s.canTake(x, sc) })
}

// MayWait reports whether a cold start can delay the election for a scope.
func MayWait(at *State, sc *logpb.Scope) bool {
	return at.pooled(sc) && (sc.FormerOwner != 0 || at.countShards(func(*logpb.Scope) bool { return true }) > 8)
}

// checkCapacities checks the sessions that the entry has given a shard to lead or to prepare for.
func (s *Step) checkCapacities() {
	for _, x := range s.After.Sessions {
		most := core.CapacityOf(x.Labels)
		if most == 0 {
			continue
		}
		loaded := func(sc *logpb.Scope) bool { return sc.Leader == x.Id || sc.Ask.GetPreparing() == x.Id }
		if n := s.After.countShards(loaded); n > most && n > s.Before.countShards(loaded) {
			s.Fail(check.CapacityProperty, "", "at revision %d, session %d has %d shards and a capacity of %d; the entry holds %v",
				s.After.Revision, x.Id, n, most, s.Outcome.Commands)
		}
	}
}

// shardsOf counts the other shards that a session leads at this point of the entry, or that such accepts if they are unchanged.
func (c *contest) shardsOf(x *logpb.Session, such func(*logpb.Scope, *logpb.Session) bool) int {
	return c.After.countShards(func(sc *logpb.Scope) bool {
		id, changed := c.leaders[sc.Spec.Id]
		return id == x.Id || !changed && such(c.Before.scope(sc.Spec.Id), x)
	})
}

func (c *contest) atCapacity(x *logpb.Session) bool {
	most := c.After.capacity(x, c.scope)
	return most > 0 && x.Id != c.incumbent.GetId() && c.shardsOf(x, occupies) >= most
}

// roomIsUnclear reports whether the entry changes the room of a session at a point that its records do not show.
func (c *contest) roomIsUnclear() bool {
	limited := func(id uint64) bool {
		x := c.After.session(id)
		return c.After.capacity(x, c.scope) > 0 || reports(x, c.scope) || x != nil && c.After.pooled(c.scope)
	}
	return slices.ContainsFunc(c.Before.Scopes, func(had *logpb.Scope) bool {
		sc := c.After.scope(had.Spec.Id)
		return sc == nil && limited(had.Leader) ||
			sc.GetLeader() == had.Leader && receiver(sc) != receiver(had) && (limited(receiver(had)) || limited(receiver(sc)))
	})
}

// freesRoom reports whether the entry ends or redirects a handover. The registrar uses that room later.
func (s *Step) freesRoom() bool {
	return slices.ContainsFunc(s.Before.Scopes, func(had *logpb.Scope) bool {
		return receiver(had) != 0 && receiver(had) != receiver(s.After.scope(had.Spec.Id))
	})
}

// age returns how long a session has campaigned for shards.
func (s *Step) age(x *logpb.Session) time.Duration {
	if d := time.Duration(s.WallNs - x.JoinedNs); x.JoinedNs != 0 && d > -time.Second {
		return max(d, 0)
	}
	return math.MaxInt64
}

// anyAble reports whether such a session is responsive and could be elected.
func (c *contest) anyAble(such func(*logpb.Session) bool) bool {
	return slices.ContainsFunc(c.After.Sessions, func(x *logpb.Session) bool { return such(x) && !x.Noted && c.able(x) })
}

func (c *contest) able(x *logpb.Session) bool {
	return c.After.eligible(x, c.scope) && !c.full(c.led[x.Id]) && !c.atCapacity(x)
}

// checkColdStart checks that a vacant shard does not flood a new process.
func (c *contest) checkColdStart(x *logpb.Session) {
	sc := c.scope
	if !c.mayWait() || x.Resumed && owns(x, sc) || c.age(x) >= core.ColdStart {
		return
	}
	if h := c.holding(x); reports(x, sc) && h.pending >= max(8, h.open) {
		c.Fail(check.AdmissionProperty, sc.Spec.Id, "revision %d gives another shard to the new session %d, which has %+v", c.After.Revision, x.Id, h)
	}
	led := c.shardsOf(x, func(sc *logpb.Scope, x *logpb.Session) bool { return sc.GetLeader() == x.Id })
	if led >= []int{8, 16, 32}[c.age(x)/time.Second] {
		c.Fail(check.StepsProperty, sc.Spec.Id, "revision %d gives session %d more than %d shards after %v", c.After.Revision, x.Id, led, c.age(x))
	}
}

// beyondStep returns by how many shards a session exceeds its largest step. Unless it is negative, sc must not move there.
func (s *Step) beyondStep(x *logpb.Session, sc *logpb.Scope) int {
	a := s.After
	if a.pooled(sc) && reports(x, sc) {
		h := s.holdingAt(a, x, sc)
		switch {
		case s.paused(x):
			return h.pending
		case onRetry(x):
			return h.pending - FirstStep
		}
		return h.pending - max(FirstStep, h.open)
	}
	if !a.pooled(sc) || s.age(x) >= core.Probation || a.countShards(func(o *logpb.Scope) bool { return o.Leader == x.Id }) >= 32 {
		return math.MinInt32
	}
	served := a.countShards(func(o *logpb.Scope) bool {
		return o.Leader == x.Id && time.Duration(s.WallNs-o.IssuedWallNs).Abs() >= 1500*time.Millisecond
	})
	return a.countShards(func(o *logpb.Scope) bool { return occupies(o, x) }) - served - max(served, 2)
}

// mustReceive reports whether nothing about a session may delay the move of a scope to it.
func (s *Step) mustReceive(x *logpb.Session, sc *logpb.Scope) bool {
	return s.healthyAt(s.After, x, sc) && s.beyondStep(x, sc) < 0 && !s.After.preparesMost(x, sc)
}

// shards checks the next step of rebalancing, and what operators are told about shards.
func (q queries) shards() {
	a, taken, moving := q.After, map[uint64][]*logpb.Scope{}, map[string]bool{}
	plan, _ := q.g.PlanMovesAt(0, q.WallNs)
	for _, m := range q.g.NextStep(plan, len(plan), q.WallNs) {
		x, sc := a.session(m.ToSession), a.scope(m.Scope)
		taken[x.Id] = append(taken[x.Id], sc)
		like := lists.Count(taken[x.Id], func(o *logpb.Scope) bool { return !reports(x, sc) || sameSet(o, sc) })
		if q.beyondStep(x, sc)+like > 0 || a.preparesMost(x, sc) || !q.hasRoom(a, x, sc) {
			q.Fail(check.StepsProperty, m.Scope, "at revision %d, rebalancing would flood session %d with {%v}", a.Revision, x.Id, m)
		}
		moving[m.Scope] = true
		stays := func(o *logpb.Scope) bool { // the newest loads go first, unless they cannot move
			stuck := o.Hold != nil || a.reserved(o) || a.runProtects(o.Spec.Id) || !a.pooled(o)
			return o.Ask == nil && !moving[o.Spec.Id] && (o.Fence < sc.Fence || stuck)
		}
		if a.keepsLoading(sc) && !a.fillShare(sc, stays) {
			q.Fail(check.KeptLoadProperty, m.Scope, "at revision %d, rebalancing would interrupt the load of {%v}", a.Revision, sc)
		}
	}
	if q.Limits.Leads == 0 {
		q.answer("ShardsWithoutRoom", q.g.ShardsWithoutRoom(), a.countShards(func(sc *logpb.Scope) bool { return LacksRoom(a, sc) }))
	}
	for _, o := range q.g.OrphanedAssignments(1, q.WallNs+int64(time.Minute)) {
		q.answer("OrphanedAssignments", []any{a.scope(o.Assigned.Coordinator.Scope).GetLeader(), a.unmet(a.scope(o.Scope))}, []any{0, false})
	}
}
