package sim

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim/check"
)

// beliefs is what one member believed after its latest step.
type beliefs struct {
	process string
	grants  []grant   // in the member's own order, in which a change moves at most one other grant
	until   core.Time // by its clock
}

type grant struct {
	scope   string
	session core.SessionID
	fence   uint64
}

// lapsed reports whether the process or the lease on which the beliefs rest has ended.
func (b *beliefs) lapsed(m *member) bool {
	return m.core == nil || b.process != m.processName() || m.now() >= b.until
}

// update notes what m holds now, and returns the grants that have ended and begun.
func (b *beliefs) update(m *member) (ended, begun []grant) {
	lapsed, n, now := b.lapsed(m), 0, m.now()
	m.core.LeadsAny(now, func(t core.Token) bool {
		switch g := (grant{t.Scope, t.Session, t.Fence}); {
		case n == len(b.grants):
			begun, b.grants = append(begun, g), append(b.grants, g)
		case lapsed || b.grants[n] != g:
			ended, begun, b.grants[n] = append(ended, b.grants[n]), append(begun, g), g
		}
		n++
		return false
	})
	ended = append(ended, b.grants[n:]...)
	b.process, b.grants, b.until = m.processName(), b.grants[:n], m.core.Until(now)
	if lapsed || len(ended) == 0 || len(begun) == 0 {
		return ended, begun
	}
	seen := map[grant]int{}
	for _, g := range slices.Concat(ended, begun) {
		seen[g]++
	}
	moved := func(g grant) bool { return seen[g] > 1 }
	return slices.DeleteFunc(ended, moved), slices.DeleteFunc(begun, moved)
}

// believed checks what a member believes after its step: a belief can begin at no other
// moment.
func (w *World) believed(m *member) {
	c, earlier := w.checks, m.believed.process
	ended, begun := m.believed.update(m)
	for _, g := range ended {
		c.lost.Ended(earlier, g.scope, g.fence)
		c.holders[g.scope] = slices.DeleteFunc(c.holders[g.scope], func(o *member) bool { return o == m })
		w.health.suspect(g.scope)
	}
	for _, g := range begun {
		c.lost.Began(w.Now, m.processName(), g.scope, g.fence)
		c.holders[g.scope] = append(c.holders[g.scope], m)
		w.health.suspect(g.scope)
		w.compareBeliefs(g.scope)
	}
}

// compareBeliefs compares all beliefs about a scope with the reference, and with each other.
func (w *World) compareBeliefs(scope string) {
	c := w.checks
	if c.holder == nil {
		return
	}
	leader, led := c.reference.leaders[scope]
	all := make([]check.Belief, 0, 2)
	for _, m := range c.holders[scope] {
		t, ok := m.believes(scope)
		if !ok {
			continue
		}
		all = append(all, check.Belief{Process: m.processName(), Token: t})
		if led || !w.relocated(t.Session) {
			c.holder.Observe(w.Now, all[len(all)-1], leader, led)
		}
	}
	for _, e := range w.electors {
		if e.believes(scope) {
			all = append(all, check.Belief{Process: e.name, Token: e.token})
			if led || !w.relocated(e.token.Session) {
				c.holder.Observe(w.Now, all[len(all)-1], leader, led)
			}
		}
	}
	c.exclusive.Observe(w.Now, scope, all)
}

// led reports whether a running process believes that it leads the scope.
func (w *World) led(scope string) bool {
	return slices.ContainsFunc(w.checks.holders[scope], func(m *member) bool {
		_, ok := m.believes(scope)
		return ok
	})
}
