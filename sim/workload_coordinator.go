package sim

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// With [Workload.AssignEvery], the leader of global-control is a coordinator that assigns scopes to members and processes.

// coordinate assigns scopes if the member leads global-control. Other members sometimes do so under a token that they
// held earlier, or as the leader of another scope.
func (a *app) coordinate(now core.Time) {
	m, l := a.m, a.m.w.workload
	t, ok := m.core.Holds(core.GlobalControl, now)
	switch {
	case ok:
		a.coordinated = t
	case l.rng.IntN(3) > 0:
	case a.coordinated.Fence != 0 && l.rng.IntN(2) == 0:
		t, ok = a.coordinated, true
	default:
		t, ok = a.choose(now)
	}
	if !ok || m.w.nemesis.over {
		return
	}
	by := &logpb.Coordinator{Scope: t.Scope, Fence: t.Fence, MemberId: m.member}
	if l.rng.IntN(4) > 0 {
		l.assign(by, 0)
		return
	}
	l.assign(by, min(spread(l.rng, m.ttl), m.w.nemesis.left())) // it is paused after it has checked its lease
}

// assign sends a coordinator's call after a delay. A call may repeat and clear assignments, and may name a scope or a
// member that does not exist.
func (l *workload) assign(by *logpb.Coordinator, after time.Duration) {
	s, call := &l.w.scenario, &logpb.Assign{Coordinator: by}
	for _, i := range l.rng.Perm(s.Scopes)[:1+l.rng.IntN(1+s.Scopes/2)] {
		call.Assignments = append(call.Assignments, l.assignment(s.scopeName(i)))
	}
	switch l.rng.IntN(12) {
	case 0:
		call.Assignments = append(call.Assignments, l.assignment(taskSelector(l.rng.IntN(taskCount)).Id))
	case 1, 2:
		call.WithinNs = l.within()
	default:
		call.Assignments = append(call.Assignments, l.taskAssignments()...)
	}
	l.submit(commandOf(call), after).command.Actor = "coordinator " + by.MemberId
}

// taskAssignments assigns some of the tasks that have a leader. A task chosen at random rarely exists.
func (l *workload) taskAssignments() (all []*logpb.Assignment) {
	for i := range taskCount {
		id := taskSelector(i).Id
		if _, led := l.w.checks.reference.leaders[id]; led && l.rng.IntN(2) == 0 {
			all = append(all, l.assignment(id))
		}
	}
	return all
}

func (l *workload) assignment(scope string) *logpb.Assignment {
	m := pick(l.rng, l.w.members...)
	switch n := l.rng.IntN(16); {
	case n < 3:
		return &logpb.Assignment{Scope: scope}
	case n == 3:
		return &logpb.Assignment{Scope: scope, MemberId: "absent"}
	case n < 10 && l.w.scenario.Workload.ProcessEvery > 0:
		return &logpb.Assignment{Scope: scope, MemberId: m.member, Process: m.addressedAs()}
	}
	return &logpb.Assignment{Scope: scope, MemberId: m.member}
}

// meddle sends a call that does not come from a coordinator. An operator clears an assignment or acts under the current
// token, or somebody uses another member's token or one that has not been issued.
func (l *workload) meddle() {
	t, led := l.w.checks.reference.leaders[core.GlobalControl]
	by := &logpb.Coordinator{Scope: core.GlobalControl, Fence: t.Fence}
	switch n := l.rng.IntN(4); {
	case n == 0 || !led:
		l.order(commandOf(&logpb.Assign{Assignments: []*logpb.Assignment{{Scope: l.anyScope()}}}))
		return
	case n == 1:
		by.MemberId = l.anyMember()
	case n == 2:
		by.MemberId, by.Fence = t.LeaderID, t.Fence+1
	}
	l.assign(by, 0)
}

// deposeCoordinator pauses the leader of global-control, or cuts it off from all nodes.
func (n *nemesis) deposeCoordinator(d time.Duration) {
	m := n.w.memberWith(n.w.checks.reference.leaders[core.GlobalControl].Session)
	switch {
	case m == nil:
	case n.rng.IntN(2) == 0:
		n.w.tracef(m.member, "the coordinator %s is paused for %v", m.processName(), d)
		n.pause(&m.process, d)
	default:
		n.w.tracef(m.member, "the coordinator %s is cut off for %v", m.processName(), d)
		n.cutLinks(n.linksOf(m), d)
	}
}

func invalidOfCoordinators() []invalidCommand {
	by := &logpb.Coordinator{Scope: core.GlobalControl, Fence: 1}
	assign := func(all ...*logpb.Assignment) *logpb.Assign { return &logpb.Assign{Coordinator: by, Assignments: all} }
	one := []*logpb.Assignment{{Scope: "a", MemberId: "a"}}
	return []invalidCommand{
		{"kind", &logpb.FollowAssignments{}},
		{"assignments", assign()},
		{"assignments", assign(one[0], one[0])},
		{"assignments", assign(&logpb.Assignment{Scope: leaseScope(0), MemberId: "a"})},
		{"memberId", assign(&logpb.Assignment{Scope: "a", Process: "a"})},
		{"coordinator", &logpb.Assign{Assignments: one}},
		{"within", &logpb.Assign{Coordinator: by, Assignments: one, WithinNs: new(int64(-1))}},
	}
}
