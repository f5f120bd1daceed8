package sim

import (
	"math"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// With [Workload.AllOptions], operators also use the optional fields of their commands.

func (l *workload) beginOptions() {
	s := &l.w.scenario.Workload
	if !s.AllOptions {
		return
	}
	l.every(3*s.TransferEvery.D(), l.transferExactly)
	l.every(10*s.TransferEvery.D(), l.rebalance)
	l.every(2*s.CordonEvery.D(), l.drainWithin)
	l.every(2*s.RetireEvery.D(), l.retireWithin)
	l.every(2*s.RetireEvery.D(), l.redeclare)
	l.every(5*s.ReadEvery.D(), func() { l.order(commandOf(&logpb.Read{})) })
}

// order submits a command with a reason. Its answer is checked where its entry is applied, and not for linearizability.
func (l *workload) order(c *logpb.Command) *request {
	c.Why = "an operator's reason"
	r := l.submit(c, 0)
	r.unordered = true
	return r
}

// anyRegistry returns the registry of a random replica, which may be behind; nil: that replica is down.
func (l *workload) anyRegistry() *registry.Registry {
	if l.w.direct != nil {
		return l.w.direct.Registry()
	}
	if r := pick(l.rng, l.w.running()...); r.core != nil {
		return r.core.Registry()
	}
	return nil
}

// within draws a time limit, which is 0 in one case of four.
func (l *workload) within() *int64 {
	most := int64(max(l.w.scenario.Workload.WithinMax.D(), sec))
	return new(max(0, l.rng.Int64N(most*4/3)-most/3))
}

func (l *workload) transferExactly() {
	g := l.anyRegistry()
	if g == nil {
		return
	}
	t := &logpb.Transfer{Scope: l.anyScope(), ToMember: l.anyMember()}
	leader, _ := g.Token(t.Scope)
	session, _ := g.SessionOf(t.ToMember)
	t.Fence, t.ToSession = leader.Fence, uint64(session)
	if l.rng.IntN(3) == 0 {
		t.WithinNs = l.within()
	}
	l.order(commandOf(t))
}

// rebalance makes the moves of `omnirelay mesh leaders rebalance`, which overrides earlier transfers.
func (l *workload) rebalance() {
	if g := l.anyRegistry(); g != nil {
		wall := int64(math.MaxInt64)
		if l.w.direct != nil {
			wall = l.w.direct.Wall()
		} else if l.w.scenario.Zones > 0 { // whether a zone is stable depends on the time
			wall = l.w.running()[0].Wall()
		}
		for _, move := range g.PlanRebalanceAt(wall) {
			l.order(commandOf(move))
		}
	}
}

func (l *workload) drainWithin() { l.drain(l.anyMember(), l.within()) }

// drain drains a member, and lifts the cordon before the quiet part begins.
func (l *workload) drain(member string, within *int64) {
	r := l.order(commandOf(&logpb.Cordon{MemberId: member, Cordoned: true, Drain: true, WithinNs: within}))
	l.w.checks.linearizable.Hurries(r.command.CorrelationId)
	lift := commandOf(&logpb.Cordon{MemberId: member})
	l.submit(lift, min(spread(l.rng, 3*sec), l.w.nemesis.left()))
}

// retireWithin retires up to two scopes with a deadline, and declares them again.
func (l *workload) retireWithin() {
	retire := &logpb.RetireScopes{WithinNs: l.within()}
	for _, i := range l.rng.Perm(l.w.scenario.Scopes)[:min(2, l.w.scenario.Scopes)] {
		retire.Scopes = append(retire.Scopes, l.w.scenario.scopeName(i))
		l.submit(declaration(l.spec(i)), spread(l.rng, 2*sec)).unordered = true
	}
	l.order(commandOf(retire))
}

// redeclare declares a scope with another preferred member and failover mode, or only if it is new.
func (l *workload) redeclare() {
	spec := l.spec(l.rng.IntN(l.w.scenario.Scopes))
	spec.PreferredMember = pick(l.rng, "", l.anyMember())
	if spec.Failover != logpb.ScopeSpec_FAILOVER_FAST || l.rng.IntN(3) == 0 {
		spec.Failover = logpb.ScopeSpec_FAILOVER_LEASE
	}
	c := declaration(spec)
	c.GetDeclareScopes().OnlyNew = l.rng.IntN(2) == 0
	l.order(c)
}

// tierLabel is a label of the scopes of a scenario with [Scenario.Selective].
const tierLabel = "tier"

// someSelectors draws the selectors of a member that campaigns by kind, namespace and labels.
func (m *member) someSelectors() []*logpb.Selector {
	all := []*logpb.Selector{
		{Kind: core.KindShard}, {Kind: core.KindCustom}, {Kind: core.KindGlobal}, {Namespace: "sim"},
		{Labels: map[string]string{tierLabel: "0"}}, {Kind: core.KindShard, Labels: map[string]string{tierLabel: "1"}}, {Id: leaseScope(0)},
	}
	return slices.DeleteFunc(all, func(*logpb.Selector) bool { return m.Rand.IntN(2) == 0 })
}
