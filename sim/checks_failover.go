package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
)

// failoverMeter times the failovers of a scenario. A failover lasts from the fault that stopped a scope's leader or
// its renewals, until a running member gains the scope under a higher fence. A handover counts only if a fault costs
// the leader or its elected successor the lease.
type failoverMeter struct {
	w        *World
	terms    map[string]*leaderTerm // the latest, by scope
	troubles []trouble              // the latest, by member
}

// leaderTerm is one member's leadership of one scope.
type leaderTerm struct {
	member     *member
	session    core.SessionID
	fence      uint64
	gainedAt   int64
	failedAt   int64 // never: it has not failed
	releasedAt int64 // when it ended without a failure; never: it has not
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

// troubleOf returns when the latest trouble of a term's leader began; never: it has had none since an instant.
func (f *failoverMeter) troubleOf(t *leaderTerm, since int64) int64 {
	if p := f.troubles[t.member.index]; p.to > 0 && p.to >= since {
		return max(p.from, t.gainedAt)
	}
	return never
}

// faultOf returns when a term's leader was stopped from renewing its lease; never: it was not. An overdue renewal reveals a fault of
// any kind, including one that hit only the nodes or the store.
func (f *failoverMeter) faultOf(t *leaderTerm) int64 {
	w, s := f.w, &f.w.scenario
	renewedAt := w.checks.renewedAt[t.session]
	at := f.troubleOf(t, renewedAt)
	heartbeat := cmp.Or(s.HeartbeatInterval.D(), s.electionTimeout()/6) // an acknowledgement may wait for the next one
	if due := renewedAt + int64(s.Epsilon.Stretch(core.KeepaliveInterval(t.member.ttl)+heartbeat)+s.roundTrip()); due < w.Now {
		at = min(at, max(w.nemesis.began.Stopped(renewedAt, due), t.gainedAt))
	}
	return at
}

// replacedFor returns the fault for which the registry can have replaced a leader. A fast scope may move as its leader recovers.
func (f *failoverMeter) replacedFor(t *leaderTerm) int64 {
	if at := f.faultOf(t); at != never {
		return at
	}
	return f.troubleOf(t, f.w.Now-int64(t.member.ttl))
}

func (f *failoverMeter) gained(m *member, token core.Token) {
	if t := f.terms[token.Scope]; t != nil {
		switch {
		case token.Fence <= t.fence:
			return
		case t.lasts():
			t.failedAt = f.replacedFor(t)
		case t.failedAt == never:
			t.failedAt = f.brokenHandover(token.Scope, t)
		}
		if t.failedAt != never && f.declaredSince(token.Scope, t.failedAt) {
			f.w.stats.Failovers = append(f.w.stats.Failovers, time.Duration(f.w.Now-t.failedAt))
		}
	}
	f.terms[token.Scope] = &leaderTerm{member: m, session: token.Session, fence: token.Fence, gainedAt: f.w.Now, failedAt: never, releasedAt: never}
}

// sessionFailures are the reasons for which the registry ends the leadership of a member that has not asked for that.
var sessionFailures = []string{core.ReasonExpired, core.ReasonSuspected, core.ReasonExited, core.ReasonReplaced, core.ReasonMoved, core.ReasonLapsed}

// brokenHandover returns when a fault stopped the handover of a released term; never: the registry has recorded no such failure.
func (f *failoverMeter) brokenHandover(scope string, t *leaderTerm) int64 {
	at := never
	for _, r := range slices.Backward(f.w.checks.chronicle.Records()) {
		switch kind := core.EventKind(r.Kind); {
		case r.Scope != scope:
		case kind == core.EventElected && r.Fence <= t.fence:
			return at
		case !kind.EndsLeadership():
		case r.Fence == t.fence && r.Reason == core.ReasonExpired, r.Fence > t.fence && slices.Contains(sessionFailures, r.Reason):
			at = min(at, f.faultAfter(t, core.SessionID(r.Session), r.Fence))
		}
	}
	return at
}

// stuckHandover is like brokenHandover while the registry still names a leader whose lease is over, as it does without a majority.
func (f *failoverMeter) stuckHandover(scope string, t *leaderTerm) int64 {
	c := f.w.checks
	named, led := c.reference.leaders[scope]
	if !led || named.Fence < t.fence || f.w.Now-c.renewedAt[named.Session] <= int64(f.w.scenario.Epsilon.Stretch(c.reference.ttls[named.Session])) {
		return never
	}
	return f.faultAfter(t, named.Session, named.Fence)
}

// faultAfter returns the fault of a leader that the registry named after a term's release. That is either the former leader, whose
// resignation did not arrive, or a successor that never gained the scope.
func (f *failoverMeter) faultAfter(t *leaderTerm, session core.SessionID, fence uint64) int64 {
	if fence == t.fence {
		return min(f.faultOf(t), t.releasedAt)
	}
	if m := f.w.checks.owners[session]; m != nil {
		return f.faultOf(&leaderTerm{member: m, session: session, gainedAt: t.releasedAt})
	}
	return never
}

func (t *leaderTerm) lasts() bool { return t.failedAt == never && t.releasedAt == never }

func (f *failoverMeter) lost(token core.Token, reason string) {
	t := f.terms[token.Scope]
	if t == nil || t.fence != token.Fence || !t.lasts() {
		return
	}
	switch reason {
	case core.ReasonExpired, lease.ReasonLeaseLapsed:
		t.failedAt = min(f.faultOf(t), f.w.Now)
	case lease.ReasonTaken: // without a fault, an operator took it
		t.failedAt = f.replacedFor(t)
	}
	if t.failedAt == never {
		t.releasedAt = f.w.Now
	}
}

// ended is called when a member's process has ended.
func (f *failoverMeter) ended(m *member) {
	for _, t := range f.terms {
		if t.member == m && t.lasts() {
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
		if t.lasts() && t.member.believed.lapsed(t.member) { // a paused leader does not notice that
			t.failedAt = f.faultOf(t)
		} else if t.failedAt == never && !t.lasts() {
			t.failedAt = min(f.brokenHandover(scope, t), f.stuckHandover(scope, t))
		}
		if t.failedAt > latest || !f.declaredSince(scope, t.failedAt) {
			continue
		}
		spec := w.checks.reference.scopes[scope].spec
		if slices.ContainsFunc(w.members, func(m *member) bool { return m.standing.selects(spec) }) {
			w.stats.Unended++
		}
	}
}
