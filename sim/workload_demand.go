package sim

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// With [Workload.DemandEvery], members campaign for short-lived scopes that nobody has declared, as callers of a lock do.

const (
	taskKind  = "task"
	taskCount = 6
)

func isTask(scope string) bool { return strings.HasPrefix(scope, taskKind+"/") }

func taskSelector(i int) *logpb.Selector {
	return &logpb.Selector{Id: fmt.Sprintf("%s/%d", taskKind, i), Kind: taskKind, Labels: map[string]string{"queue": "sim"}}
}

// demand campaigns for a task for a while. It then withdraws, and releases the task if it has got it.
func (a *app) demand(core.Time) {
	m := a.m
	task, stand := m.w.workload.rng.IntN(taskCount), m.core.Stand
	if (task+m.index)%2 == 0 { // each task is a lock for some members, and a service for the others
		stand = m.core.StandAsLock
	}
	sel := taskSelector(task)
	if err := stand(sel, int32(m.w.workload.rng.IntN(2))); err != nil {
		panic(err) // the selector is valid
	}
	a.after(3*sec, func() {
		m.core.Withdraw(sel)
		if t, holds := m.believes(sel.Id); holds {
			a.mayFail(t)
			a.giveUp(t)
		}
	})
}

// adoptTask declares a task as an operator, which makes it permanent, or retires it.
func (l *workload) adoptTask() {
	sel := taskSelector(l.rng.IntN(taskCount))
	if l.rng.IntN(3) == 0 {
		l.order(declaration(&logpb.ScopeSpec{Id: sel.Id, Kind: sel.Kind, Labels: sel.Labels}))
		return
	}
	l.order(commandOf(&logpb.RetireScopes{Scopes: []string{sel.Id}}))
}

// authorized returns a member's command as a node's API passes it on: with the member's quota, and with the permission
// to declare tasks. The last member lacks that permission.
func (m *member) authorized(c *logpb.Command) *logpb.Command {
	s := &m.w.scenario
	if c == nil || s.Workload.DemandEvery == 0 {
		return c
	}
	c = proto.CloneOf(c)
	c.Quota = &logpb.Quota{MemberId: m.member, Scopes: uint32(s.ScopeQuota)}
	for _, st := range append([]*logpb.Stand{c.GetStand()}, c.GetOpenSession().GetStands()...) {
		if isTask(st.GetSelector().GetId()) {
			st.Declare = m.index < max(s.Members-1, 2)
		}
	}
	return c
}
