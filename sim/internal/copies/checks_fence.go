package copies

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim/check"
)

type fenceChecks struct {
	highest  uint64 // of all tokens
	issuedIn *entry // that issued it
	order    map[core.Claim]int
	guard    *core.Guard
	accepted map[string]int // by scope: the order of the newest leader that the guard has accepted
}

func newFenceChecks() fenceChecks {
	return fenceChecks{order: map[core.Claim]int{}, guard: core.NewGuard(nil), accepted: map[string]int{}}
}

// longestLease is the longest TTL of a service, or unfinished wait, after e.
func (e *entry) longestLease() time.Duration {
	if e == nil {
		return 0
	}
	longest := e.state.WaitNs
	for _, s := range e.sessions() {
		if !core.IsJobLease(time.Duration(s.TtlNs)) {
			longest = max(longest, s.TtlNs)
		}
	}
	return time.Duration(longest)
}

// checkJump checks the cause, the wait and the distance of the jump in a server's newest entry.
func (w *World) checkJump(v *server, p proposal, composedAt int64) {
	e, f := v.end, &w.fences
	if v.usable() {
		w.probe("jump on the same server")
		if e.parent.includes(p.knew) && w.history.forkedAt <= p.by.seen.startedAt {
			w.failf(check.CausedLossProperty, "", "%s jumped, although the server is the same and has lost nothing", p.by.Name)
		}
	}
	w.hurtAll(w.Now)
	if e.parent == nil || v.usable() {
		w.history.endedAt = w.Now
	}

	var wait time.Duration
	if e.parent != nil || p.knew != nil {
		w.probe(ProbeJump)
		wait = max(e.parent.longestLease(), p.knew.longestLease(), p.by.ttl)
	}
	if got := time.Duration(e.state.WaitNs); got < wait {
		w.failf(check.CountedSilenceProperty, "", "the jump of %s waits for %v instead of %v", p.by.Name, got, wait)
	}
	for _, c := range w.copies {
		if c.ttl > wait && w.history.lostAt > c.seen.startedAt {
			c.seen.overlapTo = max(c.seen.overlapTo, w.history.lostAt+int64(c.ttl))
		}
	}

	known := max(e.parent.highest(), p.knew.highest())
	if e.state.NextFence <= known {
		w.failf(check.FenceMonotonicProperty, "", "%s jumped to %d, although it knew of %d", p.by.Name, e.state.NextFence, known)
	}
	v.unordered = false
	if f.issuedIn != nil && known < f.issuedIn.state.JumpedTo {
		w.probe("jump over tokens that nobody remembers")
		v.unordered = e.state.NextFence <= f.highest && !w.clockOrders(f.issuedIn.jump, composedAt)
	}
}

// clockOrders reports whether the assumptions promise that the wall clock alone takes a jump beyond a lost one.
func (w *World) clockOrders(lost *entry, composedAt int64) bool {
	young := lost.state.WaitNs == 0 && time.Duration(composedAt-lost.at) <= w.mix.skew+ms
	return w.mix.clocksAgree() && !young && composedAt > w.history.forkedAt
}

// checkFence checks that every token is higher than all that any server has issued before.
func (w *World) checkFence(v *server, r *core.Record) {
	if core.EventKind(r.Kind) != core.EventElected {
		return
	}
	f := &w.fences
	switch {
	case r.Fence > f.highest:
		f.highest, f.issuedIn = r.Fence, v.end
	case v.unordered || w.former != nil:
		return
	default:
		w.failf(check.FenceMonotonicProperty, r.Scope, "%s got fence %d after fence %d was issued", r.Scope, r.Fence, f.highest)
	}
	f.order[core.Claim{Scope: r.Scope, Fence: r.Fence}] = len(f.order) + 1
}

// checkEffect shows a token to a guard, which must not accept an older leader after a newer one.
func (w *World) checkEffect(t core.Token) {
	f := &w.fences
	order, promised := f.order[core.Claim{Scope: t.Scope, Fence: t.Fence}]
	switch {
	case !promised:
	case f.guard.Admit(t.Scope, t.Fence) != nil:
		w.probe(ProbeRefusedEffect)
	case order < f.accepted[t.Scope]:
		w.failf(check.NoStaleEffectProperty, t.Scope, "a guard accepted fence %d of %s after a leader that was elected later", t.Fence, t.Scope)
	default:
		w.probe(ProbeEffect)
		f.accepted[t.Scope] = order
	}
}
