package sim

import (
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// With [Workload.TakeEvery], callers take jobs and locks with one command each, as TakeRun does on a cluster. They also send the
// takes that a node sends only while its copy is stale. Package copies has the callers of direct mode.

// visitorID is the member of the callers that open a session for one run, and never renew it.
const visitorID = "visitor"

// mixTakes is the feature "takes" of the default scenario.
func mixTakes(m *mix) {
	if m.Limits.Scopes == 0 { // candidacies have another limit, which cannot be lowered
		m.Workload.TakeEvery = m.between(300*ms, 1500*ms)
		m.Selective = !m.AlikeNames && m.chance(85) // otherwise some member leads every scope
	}
}

// take asks for a lock or a run. If the session gets it, won is called; the run is nil for a lock.
func (l *workload) take(session core.SessionID, won func(core.Token, *jobRun)) {
	w, sel := l.w, taskSelector(l.rng.IntN(taskCount))
	stand := &logpb.Stand{Session: uint64(session), Selector: sel, Priority: l.rng.Int32N(2), Declare: true, Once: true}
	var run *jobRun
	if l.rng.IntN(4) > 0 {
		work, followed := l.anyWork(sel.Id)
		work.Session, work.Fence, work.MaxAttempts = 1, 1, pick[uint32](l.rng, 0, 1, 2) // the registry fills the first two in
		stand.Run, run = work, &jobRun{key: work.Key, followed: followed, relocatedAt: w.relocatedAt}
	}
	stand.Lock = run == nil
	sent, retirements := l.order(commandOf(stand)), l.retirements[sel.Id]
	w.checks.causes.takes[sent.command.CorrelationId] = run != nil
	sent.then = func(r *core.Result) {
		if run != nil && l.retirements[sel.Id] != retirements { // the take may have declared the scope again, without its history
			run.followed = false
		}
		switch {
		case r.Fence == 0:
			w.probe("take got nothing")
			return
		case run == nil:
			w.probe("lock taken")
		case run.followed:
			w.checks.runOnce.Allowed(w.Now, sel.Id, run.key, r.Fence)
			fallthrough
		default:
			w.probe("run taken")
		}
		w.tracef(sel.Id, "session %d has taken %s under fence %d", session, sel.Id, r.Fence)
		won(core.Token{Scope: sel.Id, Session: session, Fence: r.Fence}, run)
	}
}

// take uses the member's session. The caller gives its run back if it has left, or does not hold the lease.
func (a *app) take(core.Time) {
	m, life := a.m, a.m.Incarnation
	if m.core.Session() == 0 || m.w.nemesis.over {
		return
	}
	m.w.workload.take(m.core.Session(), func(t core.Token, run *jobRun) {
		if m.Incarnation != life || a.runs[t.Fence] != nil { // after a late answer, beginRun may have used the leadership
			return
		}
		a.runs[t.Fence] = run
		a.after(sec, func() {
			switch held, _ := m.believes(t.Scope); {
			case run == nil:
				a.giveUp(t)
			case held.Fence != t.Fence || m.w.workload.rng.IntN(4) == 0:
				run.givenBack = true
				m.core.GiveBack(t.Scope, t.Fence)
			default:
				a.finishRun(t, run)
			}
		})
	})
}

// checkGivenBack is called when the registry has confirmed that a run was given back.
func (w *World) checkGivenBack(t core.Token) {
	w.probe("run given back")
	if s := w.checks.shadow.state; s != nil && transition.KeepsAttempt(s.State, t.Scope, t.Fence) && w.relocatedAt == 0 {
		w.checks.failf(check.CountedAttemptsProperty, t.Scope, "the run of %s under fence %d was given back, and still counts", t.Scope, t.Fence)
	}
}

// visit takes with a new session. The caller then gives the run back and closes the session, or vanishes.
func (l *workload) visit() {
	open := &logpb.OpenSession{MemberId: visitorID, Process: fmt.Sprint("p", l.next), TtlNs: int64(l.w.scenario.TTL)}
	l.order(commandOf(open)).then = func(r *core.Result) {
		if r.Code != "" {
			return
		}
		l.take(core.SessionID(r.Session), func(t core.Token, run *jobRun) {
			if l.w.probe("taken with a new session"); run == nil || l.rng.IntN(3) == 0 {
				return
			}
			l.w.checks.causes.resigned[t.Fence], l.w.checks.causes.closed[t.Session] = true, true
			l.order(commandOf(&logpb.Resign{
				Session: r.Session, GivenUp: []*logpb.Leadership{{Scope: t.Scope, Fence: t.Fence}},
				Finished: []*logpb.RunOutcome{{Scope: t.Scope, Fence: t.Fence, Error: "cancelled", Unstarted: true}},
			})).then = func(*core.Result) { l.order(commandOf(&logpb.CloseSession{Session: r.Session})) }
		})
	}
}
