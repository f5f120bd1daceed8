package transition

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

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
	hangs         bool
}

func (h *holding) count(x *logpb.Session, leader, receiver uint64, opening bool) {
	if receiver == x.Id {
		h.pending++
	}
	if leader == x.Id && opening {
		h.pending++
	} else if leader == x.Id {
		h.open++
	}
}

// hangsAt reports whether a session has been opening a shard for 10 s more than four times as long as any other has taken it.
func (s *Step) hangsAt(x *logpb.Session, sc *logpb.Scope) bool {
	return sc.Leader == x.Id && longUnopened(sc, s.WallNs-4*x.SlowestOpenNs)
}

func (s *Step) holdingAt(at *State, x *logpb.Session, sc *logpb.Scope) (h holding) {
	for _, o := range at.Scopes {
		if sameSet(o, sc) {
			h.count(x, o.Leader, receiver(o), o.Opening)
			h.hangs = h.hangs || s.hangsAt(x, o)
		}
	}
	return h
}

// paused reports whether a session waits for its next try, which is 4 s after its first failure and twice as long after each other.
func (s *Step) paused(x *logpb.Session) bool {
	return x.Failures > 0 && time.Duration(s.WallNs-x.FailedNs).Abs() < 2*time.Second<<min(x.Failures, 7)
}

func onRetry(x *logpb.Session) bool { return x.Failures > 0 && x.SlowestOpenNs == 0 }

// suspect reports whether a session is on probation, and has followed another process of its member that died on probation.
func (s *Step) suspect(x *logpb.Session) bool {
	return x.Failures == 0 && x.FailedNs != 0 && s.age(x) < core.Probation
}

// proven reports whether a session has shown that it can serve a shard, or need not.
func (s *Step) proven(x *logpb.Session, sc *logpb.Scope, h holding) bool {
	return !reports(x, sc) || !s.paused(x) && !onRetry(x) && !h.hangs && !s.suspect(x) &&
		(h.open > 0 || owns(x, sc) && (x.Resumed || x.SlowestOpenNs != 0))
}

// allowance returns how many more shards may begin to move to a reporting session. It is negative if that has too many.
func (s *Step) allowance(x *logpb.Session, h holding) int {
	switch {
	case s.paused(x):
		return -h.pending
	case s.suspect(x):
		return FirstStep - h.pending - h.open
	case onRetry(x), h.hangs:
		return FirstStep - h.pending
	}
	return max(FirstStep, h.open) - h.pending
}

// doubt is what speaks against giving a shard to a session. A shard that needs a leader goes to one with the least.
type doubt int

const (
	noDoubt doubt = iota
	failedButServes
	servesNothing
	failedAndServesNothing
)

func (s *Step) doubt(x *logpb.Session, sc *logpb.Scope, h holding) doubt {
	switch {
	case s.proven(x, sc, h) || s.allowance(x, h) > 0:
		return noDoubt
	case h.open > 0 && !s.suspect(x):
		return failedButServes
	case s.paused(x):
		return failedAndServesNothing
	}
	return servesNothing
}

func (s *Step) doubtAt(at *State, x *logpb.Session, sc *logpb.Scope) doubt {
	if !reports(x, sc) || !at.pooled(sc) {
		return noDoubt
	}
	return s.doubt(x, sc, s.holdingAt(at, x, sc))
}

// holding is like [Step.holdingAt], at this point of the entry.
func (c *contest) holding(x *logpb.Session) (h holding) {
	for _, sc := range c.After.Scopes {
		id, changed := c.leaders[sc.Spec.Id]
		if changed && sameSet(sc, c.scope) {
			h.count(x, id, 0, reports(x, sc))
		}
	}
	for _, had := range c.Before.Scopes {
		_, changed := c.leaders[had.Spec.Id]
		if stillLed := c.incumbent != nil && had.Spec.Id == c.scope.Spec.Id; (!changed || stillLed) && sameSet(had, c.scope) {
			h.count(x, had.Leader, receiver(had), had.Opening && !c.reported(had))
			h.hangs = h.hangs || c.hangsAt(x, had)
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
	if c.After.RulesVersion < ReportRules || !c.After.pooled(c.scope) || SetOf(c.scope.Spec) == "" {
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

// findUnearned returns the sessions that the election must pass over, because there is less doubt about another.
func (c *contest) findUnearned() map[uint64]bool {
	if !c.After.pooled(c.scope) || !slices.ContainsFunc(c.After.Sessions, reportsAny) {
		return nil
	}
	sc, doubts, least := c.scope, map[uint64]doubt{}, failedAndServesNothing
	had := c.Before.scope(sc.Spec.Id)
	if c.incumbent != nil {
		sc = had
	}
	for _, x := range c.After.Sessions {
		doubts[x.Id] = c.doubt(x, sc, c.holding(x))
		displaced := x.Id == had.GetLeader() && had.Ask.GetReason() == core.AskTransfer || c.incumbent != nil && x.Id == c.last
		if !x.Noted && !displaced && c.able(x) && !slices.Contains(sc.Ask.GetLate(), x.Id) {
			least = min(least, doubts[x.Id])
		}
	}
	if c.mayWait() || had.GetWaitingSinceNs() != 0 && !c.mostAreProven() {
		least = max(least, servesNothing) // in a cold start that is no reason for doubt
	}
	unearned := map[uint64]bool{}
	for id, d := range doubts {
		unearned[id] = d > least
	}
	return unearned
}

func (c *contest) mostAreProven() bool {
	candidacies := map[bool]int{}
	for _, x := range c.After.Sessions {
		for _, st := range x.Stands {
			if !x.Noted && !c.After.excluded(x) && Selects(st.Selector, c.scope.Spec) {
				candidacies[c.proven(x, c.scope, c.holding(x))]++
			}
		}
	}
	return candidacies[true] > candidacies[false]
}

// failureIsUnclear reports whether a session fails at one of several resignations, whose records do not show at which.
func (c *contest) failureIsUnclear() bool {
	r := c.command.GetResign()
	return len(r.GetGivenUp()) > 0 && len(r.GivenUp)+len(r.Ready) > 1 &&
		c.Before.session(r.Session).GetFailedNs() != c.After.session(r.Session).GetFailedNs()
}

// onTrial reports whether a led shard has successors, and there is doubt about each.
func (s *Step) onTrial(at *State, sc *logpb.Scope) bool {
	all, _ := s.heirs(at, sc)
	return len(all) > 0 && s.doubtAt(at, all[0], sc) != noDoubt
}

// leastDoubted keeps the sessions about which there is the least doubt.
func (s *Step) leastDoubted(at *State, all []*logpb.Session, sc *logpb.Scope) []*logpb.Session {
	least := failedAndServesNothing
	for _, x := range all {
		least = min(least, s.doubtAt(at, x, sc))
	}
	return slices.DeleteFunc(all, func(x *logpb.Session) bool { return s.doubtAt(at, x, sc) > least })
}
