package transition

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

// This file reads the facts about workers from the state.

// FirstStep is how many shards of a set a worker gets before it has opened one.
const FirstStep = 2

// SetOf returns the set to which a shard belongs.
func SetOf(spec *logpb.ScopeSpec) string { return spec.Labels[core.LabelNamespace] }

func sameSet(a, b *logpb.Scope) bool {
	return a.GetSpec().GetKind() == core.KindShard && SetOf(a.Spec) == SetOf(b.Spec)
}

// reports says whether a session has promised to report a shard.
func reports(x *logpb.Session, sc *logpb.Scope) bool {
	return sc.Spec.Kind == core.KindShard &&
		slices.ContainsFunc(x.GetStands(), func(st *logpb.Stand) bool { return st.Reports && Selects(st.Selector, sc.Spec) })
}

func reportsAny(x *logpb.Session) bool {
	return slices.ContainsFunc(x.GetStands(), (*logpb.Stand).GetReports)
}

// holding counts the shards of one set that a session serves, and those that it is opening or is about to get.
type holding struct {
	open, pending int
}

func (h holding) with(x *logpb.Session, leader, receiver uint64, opening bool) holding {
	if receiver == x.Id {
		h.pending++
	}
	if leader == x.Id && opening {
		h.pending++
	} else if leader == x.Id {
		h.open++
	}
	return h
}

func (h holding) all() int { return h.open + h.pending }

func (s *Step) holdingAt(at *State, x *logpb.Session, sc *logpb.Scope) (h holding) {
	for _, o := range at.Scopes {
		if sameSet(o, sc) {
			h = h.with(x, o.Leader, receiver(o), o.Opening)
		}
	}
	return h
}

// paused reports whether a session waits for its next try, which is 4 s after its first failure and twice as long after each other.
func (s *Step) paused(x *logpb.Session) bool {
	return x.Failures > 0 && time.Duration(s.WallNs-x.FailedNs).Abs() < 2*time.Second<<min(x.Failures, 7)
}

func onRetry(x *logpb.Session) bool { return x.Failures > 0 && x.SlowestOpenNs == 0 }

func ttl(x *logpb.Session) time.Duration { return time.Duration(x.TtlNs) }

// troubled reports whether a session has failed and not recovered, or follows an early death, before or after the entry.
func (s *Step) troubled(x *logpb.Session) bool {
	return slices.ContainsFunc([]*logpb.Session{s.Before.session(x.Id), x}, func(x *logpb.Session) bool {
		return x != nil && (s.paused(x) || onRetry(x) || x.OpenFailedNs != 0 || x.FailedPrepares > 0 || x.FailedNs != 0 && s.age(x) < core.Probation)
	})
}

// healthy reports whether nothing suggests that a session cannot open a shard.
func (s *Step) healthy(x *logpb.Session, sc *logpb.Scope, h holding) bool {
	unprepared := x.Unprepared || s.Before.session(x.Id).GetUnprepared()
	return !reports(x, sc) ||
		!s.troubled(x) && (h.open > 0 || h.pending < FirstStep && !unprepared)
}

// healthyAt is like healthy for a move, which also waits for the end of an earlier session. It is true unless the scope is pooled.
func (s *Step) healthyAt(at *State, x *logpb.Session, sc *logpb.Scope) bool {
	return !at.pooled(sc) || s.healthy(x, sc, s.holdingAt(at, x, sc)) && !at.hasPredecessor(x)
}

// hadFirstStep reports whether a worker that is new to a shard has had its first step of the set, and has opened none.
func hadFirstStep(x *logpb.Session, sc *logpb.Scope, h holding) bool {
	return reports(x, sc) && !owns(x, sc) && h.open == 0 && h.pending >= FirstStep
}

// hasPredecessor reports whether an earlier session with the same process name is still live.
func (s *State) hasPredecessor(x *logpb.Session) bool {
	return x.Process != "" &&
		slices.ContainsFunc(s.Sessions, func(o *logpb.Session) bool { return o.Id < x.Id && o.MemberId == x.MemberId && o.Process == x.Process })
}

// workers lists the responsive candidates of a shard.
func (s *State) workers(sc *logpb.Scope) (all []*logpb.Session) {
	for _, x := range s.Sessions {
		if _, stands := priority(x, sc); stands && !x.Noted && !s.excluded(x) {
			all = append(all, x)
		}
	}
	return all
}

// Third returns a third of n workers, rounded up.
func Third(n int) int { return (n + 2) / 3 }

func (s *State) overAThird(sc *logpb.Scope, such func(*logpb.Session) bool) bool {
	all := s.workers(sc)
	return lists.Count(all, such) > Third(len(all))
}

// atLimit reports whether another shard would take a worker that has some of the set beyond twice its fair share.
func (s *State) atLimit(x *logpb.Session, sc *logpb.Scope, has int) bool {
	weights := 0
	for _, o := range s.workers(sc) {
		weights += int(o.Weight)
	}
	return has > 0 && s.pooled(sc) && (has+1)*weights > 2*int(x.Weight)*s.countShards(func(o *logpb.Scope) bool { return sameSet(o, sc) })
}

// holding is like [Step.holdingAt], at this point of the entry.
func (c *contest) holding(x *logpb.Session) (h holding) {
	for _, sc := range c.After.Scopes {
		id, changed := c.leaders[sc.Spec.Id]
		if changed && sameSet(sc, c.scope) {
			h = h.with(x, id, 0, reports(x, sc))
		}
	}
	for _, had := range c.Before.Scopes {
		_, changed := c.leaders[had.Spec.Id]
		if stillLed := c.incumbent != nil && had.Spec.Id == c.scope.Spec.Id; (!changed || stillLed) && sameSet(had, c.scope) {
			h = h.with(x, had.Leader, receiver(had), had.Opening && !c.reported(had))
		}
	}
	return h
}

// reported says whether the entry holds the leader's report that it serves a shard.
func (s *Step) reported(sc *logpb.Scope) bool {
	return s.any(func(c *logpb.Command) bool {
		return c.GetResign().GetSession() == sc.Leader && includes(c.GetResign().GetOpened(), sc)
	})
}

func includes(all []*logpb.Leadership, sc *logpb.Scope) bool {
	return slices.ContainsFunc(all, func(l *logpb.Leadership) bool { return l.Scope == sc.Spec.Id && l.Fence == sc.Fence })
}

// share counts the shards of the set that a session would lead with this one. It is 0 unless the scope is balanced by set.
func (c *contest) share(x *logpb.Session) int {
	if !c.After.pooled(c.scope) || SetOf(c.scope.Spec) == "" {
		return 0
	}
	n := 1
	for _, had := range c.Before.Scopes {
		if _, changed := c.leaders[had.Spec.Id]; !changed && had.Leader == x.Id && sameSet(had, c.scope) {
			n++
		}
	}
	for id, leader := range c.leaders {
		if leader == x.Id && sameSet(c.After.scope(id), c.scope) {
			n++
		}
	}
	return n
}
