package sim

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
)

// failoverMeter times the failovers of a run with random faults. A failover lasts from the fault that stopped a
// scope's leader until a running member gains the scope under a higher fence. Handovers are not counted.
type failoverMeter struct {
	w        *World
	terms    map[string]*leaderTerm // the latest, by scope
	troubles []trouble              // the latest, by member
}

// leaderTerm is one member's leadership of one scope.
type leaderTerm struct {
	member   *member
	fence    uint64
	gainedAt int64
	failedAt int64 // never: it has not failed
}

// trouble is a period in which a member was paused, stalled or cut off from all replicas.
type trouble struct{ from, to int64 } // to is never while it lasts, and 0 if there was none

func newFailoverMeter(w *World) *failoverMeter {
	return &failoverMeter{w: w, terms: map[string]*leaderTerm{}, troubles: make([]trouble, w.scenario.Members)}
}

// observe notes which members are in trouble. It must be called when a fault begins or ends.
func (f *failoverMeter) observe() {
	w := f.w
	for i, m := range w.members {
		reaches := slices.ContainsFunc(w.running(), func(r *replica) bool { return w.network.Open(m.at, r.at) })
		switch t, troubled := &f.troubles[i], m.Up && (m.Paused || m.slow > 0 || !reaches); {
		case troubled && t.to != never:
			*t = trouble{from: w.Now, to: never}
		case !troubled && t.to == never:
			t.to = w.Now
		}
	}
}

// faultOf returns when the trouble began that can have ended a term; never: there was none.
func (f *failoverMeter) faultOf(t *leaderTerm) int64 {
	if p := f.troubles[t.member.index]; p.to > 0 && p.to >= f.w.Now-int64(t.member.ttl) {
		return max(p.from, t.gainedAt)
	}
	return never
}

func (f *failoverMeter) gained(m *member, token core.Token) {
	if t := f.terms[token.Scope]; t != nil {
		if token.Fence <= t.fence {
			return
		}
		if t.failedAt == never {
			t.failedAt = f.faultOf(t)
		}
		if t.failedAt != never && f.declaredSince(token.Scope, t.failedAt) {
			f.w.stats.Failovers = append(f.w.stats.Failovers, time.Duration(f.w.Now-t.failedAt))
		}
	}
	f.terms[token.Scope] = &leaderTerm{member: m, fence: token.Fence, gainedAt: f.w.Now, failedAt: never}
}

func (f *failoverMeter) lost(token core.Token, reason string) {
	t := f.terms[token.Scope]
	if t == nil || t.fence != token.Fence || t.failedAt != never {
		return
	}
	switch reason {
	case core.ReasonExpired, lease.ReasonLeaseLapsed:
		t.failedAt = min(f.faultOf(t), f.w.Now)
	case lease.ReasonTaken: // without a fault, an operator took it
		t.failedAt = f.faultOf(t)
	}
	if t.failedAt == never {
		delete(f.terms, token.Scope)
	}
}

// ended is called when a member's process has ended.
func (f *failoverMeter) ended(m *member) {
	for _, t := range f.terms {
		if t.member == m && t.failedAt == never {
			t.failedAt = min(f.faultOf(t), f.w.Now)
		}
	}
}

// declaredSince reports whether a scope has existed since an instant, without being retired.
func (f *failoverMeter) declaredSince(scope string, at int64) bool {
	d := f.w.checks.reference.scopes[scope]
	return d != nil && !d.retiring && d.since <= at
}

// finish counts the failovers that have not ended, although a member campaigns for the scope. It leaves out those
// that began in the quiet part and are not yet overdue.
func (f *failoverMeter) finish() {
	w, s := f.w, &f.w.scenario
	latest := max(int64(s.Duration-s.Quiet), w.Now-int64(s.unledFor(s.longestTTL())))
	for scope, t := range f.terms {
		if t.failedAt > latest || !f.declaredSince(scope, t.failedAt) {
			continue
		}
		spec := w.checks.reference.scopes[scope].spec
		if slices.ContainsFunc(w.members, func(m *member) bool { return m.standing.selects(spec) }) {
			w.stats.Unended++
		}
	}
}
