package copies

import (
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

const sampleEvery = 100 * ms

type progressChecks struct {
	byName                 map[string]*appCopy // including those that have ended
	storeHurtTo, anyHurtTo int64
	exitAt                 int64 // of the latest copy with a member
	debts                  map[debt]period
	queuedAt, batchAt      int64 // when the current orphans began to queue, and when the latest batch was appended
	idleFrom               int64
}

// debt is something that the copies must bring about.
type debt struct {
	property    check.Property
	scope, what string
	number      uint64 // tells debts of one kind apart
}

// period spans the consecutive samples that found a debt.
type period struct{ from, to int64 }

func newProgressChecks() progressChecks {
	return progressChecks{byName: map[string]*appCopy{}, debts: map[debt]period{}}
}

// owe reports a debt if it has lasted for longer than a limit, and the copies have been able to pay it for as long.
func (w *World) owe(d debt, able, limit time.Duration) {
	p, known := w.progress.debts[d]
	if !known {
		p.from = w.Now
	}
	w.progress.debts[d] = period{p.from, w.Now}
	if min(w.since(p.from), able) > limit {
		w.failf(d.property, d.scope, "%s for more than %v (%s %d)", d.what, limit, d.scope, d.number)
	}
}

// sample checks the liveness properties, now and at every later sample.
func (w *World) sample() {
	w.options.Workload.Follow(nil) // another server may have become the primary
	w.awaitRaise()
	switch v := w.primary; {
	case v.head.Lead.GetClosed() != "":
		w.hurtAll(w.Now + int64(sampleEvery))
	case !v.usable():
		w.owe(debt{property: check.ElectionSLAProperty, what: "no copy has jumped on " + v.Identity}, w.watched(), sec+slack)
	default:
		w.checkExpiries()
		w.checkLeaders()
		w.checkVacancies()
		w.checkQueue()
		w.checkMoves()
		w.checkTidying()
		w.checkIdleCalls()
	}
	if len(w.services()) == 0 || w.primary.end == nil {
		clear(w.failovers.terms) // no failover is possible
	}
	maps.DeleteFunc(w.progress.debts, func(_ debt, p period) bool { return p.to != w.Now })
	w.After(sampleEvery, w.sample)
}

// checkExpiries checks that one healthy copy is enough to end the session of a copy that is gone.
func (w *World) checkExpiries() {
	for _, s := range w.primary.end.sessions() {
		c, ttl := w.progress.byName[s.MemberId], time.Duration(s.TtlNs)
		if c.Up {
			continue
		}
		able := min(w.watched(), w.since(c.seen.hurtTo))
		w.owe(debt{check.BoundedExpiryProperty, "", "a session has outlived " + c.Name, s.Id}, able, outlasts(ttl)+sec+slack)
		if c.seen.witnessedAt > max(w.progress.storeHurtTo, c.seen.hurtTo) && c.member.Session() == core.SessionID(s.Id) {
			w.owe(debt{check.BoundedExpiryProperty, "", "the witness of " + c.Name + " is ignored", s.Id}, able, sec+slack)
		}
	}
}

// checkLeaders checks that a scope has a leader with a valid lease about one TTL after the latest fault, if a service wants it.
func (w *World) checkLeaders() {
	services := w.services()
	for _, sc := range w.primary.end.state.Scopes {
		id, candidate := sc.Spec.Id, time.Duration(0)
		held := slices.ContainsFunc(w.copies, func(c *appCopy) bool {
			t, ok := c.holds(id)
			return ok && t.Fence == sc.Fence
		})
		for _, c := range services {
			if !held && c.app.Wants(sc.Spec) {
				candidate = max(candidate, w.healthy(c))
			}
		}
		d := debt{check.ElectionSLAProperty, id, "a scope has had no leader", 0}
		if x := w.primary.end.session(core.SessionID(sc.Leader)); x != nil && w.progress.byName[x.MemberId].member.Resigning(id) {
			d.number = sc.Fence // it has been elected, and may resign before a sample sees it lead
		}
		if transition.LacksRoom(w.primary.end.state, sc) {
			continue
		}
		limit := outlasts(w.mix.longestTTL()) + sec + slack
		if transition.MayWait(w.primary.end.state, sc) {
			limit += core.ColdStart + sec
		}
		if sc.Retries > 0 { // checkVacancies bounds each wait, and a try may end before a sample sees it
			d.number, limit = sc.Fence, limit+core.DefaultMaxElectionWindow
		}
		if candidate > 0 && w.primary.end.state.ScopeCordons[id] == nil {
			w.owe(d, min(candidate, w.calm()), limit)
		}
	}
}

// checkVacancies checks that a shard's wait ends while any copy is healthy, however its candidates come and go.
func (w *World) checkVacancies() {
	state := w.primary.end.state
	if !w.mix.clocksAgree() {
		return
	}
	for _, sc := range transition.OwedShards(state, registry.Limits{}) {
		d := debt{check.VacancyDeadlineProperty, sc.Spec.Id, "a shard with candidates has been vacant", sc.Fence}
		w.owe(d, w.watched(), core.DefaultMaxElectionWindow+transition.SecondWait(sc)+w.mix.skew)
	}
}

// checkHandover checks that a leader does what it is asked, or else loses its session once the request is final.
func (w *World) checkHandover(sc *logpb.Scope, able time.Duration) {
	c := w.progress.byName[w.primary.end.session(core.SessionID(sc.Leader)).MemberId]
	switch {
	case !c.Up: // checkExpiries bounds the wait for a dead leader, which a new copy must watch for a whole TTL
	case sc.Ask.Final && c.app.Deaf():
		w.probe("deaf leader evicted")
		w.owe(debt{check.TimelyRequestProperty, sc.Spec.Id, "an evicted leader has stayed", sc.Fence}, able, 2*c.ttl+sec+slack)
	case sc.Ask.Preparing == 0 && !c.app.Deaf():
		w.owe(debt{check.TimelyRequestProperty, sc.Spec.Id, "a handover has been pending", sc.Fence}, able, w.options.FinishMax+sec+slack)
	}
}

// checkMoves checks that handovers end, and that a steward starts those that are due and enforces their deadlines.
func (w *World) checkMoves() {
	e := w.primary.end
	able := min(w.watched(), w.calm()-outlasts(w.mix.longestTTL()))
	planning := min(able, w.since(w.progress.exitAt))
	for _, sc := range e.state.Scopes {
		if sc.Ask != nil {
			w.checkHandover(sc, able)
		}
		if due := sc.Ask.GetUntilNs(); due != 0 && due < w.Wall() && !sc.Ask.Final {
			w.owe(debt{check.TimelyRequestProperty, sc.Spec.Id, "a deadline has been ignored", uint64(due)}, planning, sec+slack)
		}
	}
	if !w.mix.clocksAgree() || able < 0 {
		return // holds and back-offs end by the steward's wall clock
	}
	// A steward rebalances at least four scopes at a time.
	rebalances := w.options.Rebalance >= 0
	limit := time.Duration(1+len(e.state.Scopes)/4)*core.DefaultRebalanceInterval + sec + slack + w.mix.skew
	for _, m := range transition.OwedMoves(e.state, w.Wall(), registry.Limits{}, rebalances) {
		w.owe(debt{m.Property, m.Scope, "a scope has not moved, although " + m.Why + ",", m.Fence}, planning, limit)
	}
	g := w.primary.registry()
	if moves, _ := g.PlanMovesAt(0, w.Wall()); len(g.NextStep(moves, 1, w.Wall())) > 0 && rebalances {
		w.owe(debt{check.MetPlacementProperty, "", "no copy has rebalanced", e.Index}, planning, limit)
	}
}

// checkSessionLoss checks that a member loses its session only after a fault.
func (w *World) checkSessionLoss(c *appCopy, change *lease.MemberChange) {
	if quiet := w.since(max(c.seen.excusedTo, c.seen.waitedTo, w.progress.storeHurtTo)); !c.leaving && !c.app.Deaf() && quiet > c.ttl+slack {
		w.failf(check.KeptSessionProperty, "", "%s lost session %d (%s), %v after its last fault", c.Name, change.Session, change.Reason, quiet)
	}
}

// checkAnswer checks that a healthy copy does not give up on a command.
func (w *World) checkAnswer(c *appCopy, r *core.Result) {
	if core.Code(r.Code) == core.CodeUnavailable && w.healthy(c) > core.DefaultMaxElectionWindow/2 {
		w.failf(check.TimelyRequestProperty, "", "the healthy %s did not append a request: %s", c.Name, r.Message)
	}
}

func (w *World) noteExit(c *appCopy) {
	p := &w.progress
	if c.member != nil {
		p.exitAt = w.Now
		w.noteDeath(c)
	}
	w.checkExit(c)
	if !c.seen.orderly || c.seen.abandons {
		w.hurt(c, w.Now)
	}
}
