package sim

import "github.com/omnirelay/leadership/sim/check"

// compareBeliefs compares all beliefs about a scope with the reference.
func (w *World) compareBeliefs(scope string) {
	if w.checks.holder == nil {
		return
	}
	leader, led := w.checks.reference.leaders[scope]
	for _, m := range w.members {
		if t, ok := m.believes(scope); ok && (led || !w.relocated(t.Session)) {
			w.checks.holder.Observe(w.now, check.Belief{Process: m.processName(), Token: t}, leader, led)
		}
	}
}

// believed checks what a member believes after its step: a belief can begin at no other
// moment.
func (w *World) believed(m *member) {
	w.checks.lost.Holds(w.now, m.processName(), m.now(), m.core.Held(m.now()))
	if w.checks.holder == nil {
		return
	}
	for _, h := range m.core.Held(m.now()) {
		scope := h.Token.Scope
		leader, led := w.checks.reference.leaders[scope]
		if led || !w.relocated(h.Token.Session) {
			w.checks.holder.Observe(w.now, check.Belief{Process: m.processName(), Token: h.Token}, leader, led)
		}
		var beliefs []check.Belief
		for _, o := range w.members {
			if t, ok := o.believes(scope); ok {
				beliefs = append(beliefs, check.Belief{Process: o.processName(), Token: t})
			}
		}
		if len(beliefs) > 1 {
			w.checks.exclusive.Observe(w.now, scope, beliefs)
		}
	}
}
