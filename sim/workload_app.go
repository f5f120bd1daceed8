package sim

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// app is what a member does with its leadership. It acts on guarded resources, sometimes long
// after it checked that it leads. A careless act skips the check.
type app struct {
	m       *member
	seq     uint64
	known   []core.Token       // the latest grants, newest last: careless acts use them
	readyAt map[string]int64   // since when the member could lead a scope again from which it rested; never: it rests
	runs    map[uint64]*jobRun // by fence
	defect  defect             // empty: none

	coordinated core.Token // the latest token under which any incarnation has assigned scopes
}

// maxKnown is how many grants the application keeps for careless acts.
const maxKnown = 16

func (a *app) reset() { a.known, a.readyAt, a.runs = nil, map[string]int64{}, map[uint64]*jobRun{} }

// begin starts the application's timers for this incarnation.
func (a *app) begin() {
	wl := &a.m.w.scenario.Workload
	a.beginWorker()
	a.every(wl.EffectEvery.D(), a.effect)
	a.every(wl.ResignEvery.D(), a.resign)
	a.every(wl.CloseEvery.D(), a.close)
	a.every(wl.ShutdownEvery.D(), a.shutDown)
	a.every(wl.RunEvery.D(), a.beginRun)
	a.every(wl.TakeEvery.D(), a.take)
	a.every(wl.DemandEvery.D(), a.demand)
	a.every(wl.AssignEvery.D(), a.coordinate)
	if a.m.standing.only != nil {
		a.every(8*sec, a.changeStands)
	}
	if wl.AllOptions {
		a.every(sec, func(now core.Time) { a.m.core.RenewEarly(now) })
	}
	if wl.AllOptions && wl.DemandEvery == 0 { // resignations then wait for all changes of candidacy, which must come to an end
		a.every(10*sec, func(core.Time) { a.m.core.RepeatStands() })
	}
}

// every runs act at random moments, about once per interval, while this incarnation runs. 0:
// never.
func (a *app) every(interval time.Duration, act func(now core.Time)) {
	if interval <= 0 {
		return
	}
	m, life := a.m, a.m.Incarnation
	var again func()
	again = func() {
		m.w.After(spread(m.w.workload.rng, interval), func() {
			if m.Up && m.Incarnation == life && !m.closing && (m.w.direct == nil || !m.w.nemesis.over) { // copies are checked when idle
				m.act(act)
				again()
			}
		})
	}
	again()
}

// changed handles a change of the member's state.
func (a *app) changed(c *lease.MemberChange) {
	m := a.m
	switch c.Kind {
	case lease.ChangeGained:
		m.w.tracef(c.Token.Scope, "%s gains %s under fence %d", m.processName(), c.Token.Scope, c.Token.Fence)
		if m.w.trace != nil {
			m.w.trace.gained(m.w.Now, c.Token)
		}
		m.w.driver.gained(m, c.Token)
		m.w.checkOffer(m, c.Token.Scope)
		m.w.checkLoads(c.Token.Scope)
		a.open(c.Token)
		a.known = append(a.known, c.Token)
		if len(a.known) > maxKnown {
			a.known = a.known[1:]
		}
	case lease.ChangeLost:
		m.w.tracef(c.Token.Scope, "%s loses %s under fence %d: %s", m.processName(), c.Token.Scope, c.Token.Fence, c.Reason)
		m.w.driver.lost(m, c.Token, c.Reason)
		if c.Reason == lease.ReasonInsisted {
			a.rest(c.Token.Scope, m.w.scenario.Workload.FinishMax.D())
		}
	case lease.ChangeSessionLost:
		if a.m.conn != nil {
			a.m.conn.failedSession = true
		}
		m.w.sessionLost(m, c)
	case lease.ChangeFinished:
		a.runAnswered(c)
	case lease.ChangePrepare:
		m.w.checkPrepare(m, c.Token.Scope)
		a.prepare(c.Token)
	case lease.ChangeAsked:
		m.w.tracef(c.Token.Scope, "%s is asked for %s under fence %d", m.processName(), c.Token.Scope, c.Token.Fence)
		if now := m.w.checks.reference.asked[c.Token.Scope]; now.Preparing && now.CorrelationID == c.Ask.CorrelationID {
			m.w.checks.handOver.TooEarly(m.w.Now, c.Token)
		}
		a.finish(c.Token)
	}
}

// finish gives a scope up after the time that it takes to finish the work. If the work is stuck, the
// member rests from the scope until it has ended.
func (a *app) finish(t core.Token) {
	wl := &a.m.w.scenario.Workload
	if wl.StuckOneIn == 0 || a.m.w.workload.rng.IntN(wl.StuckOneIn) > 0 {
		a.after(wl.FinishMax.D(), func() { a.mayLapse(t); a.mayFail(t); a.giveUp(t) })
		return
	}
	a.after(wl.FinishMax.D(), func() {
		a.m.w.tracef(t.Scope, "%s does not finish with %s", a.m.processName(), t.Scope)
		a.rest(t.Scope, 10*sec)
	})
}

// prepare readies the member for a scope that is to come here. Now and then it fails, or never ends.
func (a *app) prepare(t core.Token) {
	a.m.w.tracef(t.Scope, "%s is to prepare for %s", a.m.processName(), t.Scope)
	switch luck, flaky := a.m.w.workload.rng.IntN(8), !a.m.w.scenario.Uniform; {
	case a.defect == failsPreparing && isShard(t.Scope):
		a.decline(t, 0)
	case a.defect == hangsPreparing && isShard(t.Scope):
		a.decline(t, core.MaxPrepare) // the SDK then cancels the call
	case flaky && luck == 0:
		a.rest(t.Scope, 2*sec)
	case flaky && luck == 1: // as if it had not heard
	default:
		a.after(sec, func() { a.m.core.Ready(t.Scope) })
	}
}

// rest makes the member rest from a scope, until work that is stuck has ended within a time.
func (a *app) rest(scope string, within time.Duration) {
	a.m.core.Rest(scope)
	a.readyAt[scope] = never
	a.after(within, func() {
		a.m.core.Ready(scope)
		a.readyAt[scope] = a.m.w.Now
	})
}

// after has the application do something within a time, unless the process has ended.
func (a *app) after(within time.Duration, act func()) {
	m, life := a.m, a.m.Incarnation
	m.w.After(time.Duration(m.w.workload.rng.Int64N(int64(within)+1)), func() {
		if m.Up && m.Incarnation == life {
			m.act(func(core.Time) { act() })
		}
	})
}

func (a *app) giveUp(t core.Token) {
	a.m.w.tracef(t.Scope, "%s gives %s up under fence %d", a.m.processName(), t.Scope, t.Fence)
	a.m.core.GiveUp(t.Scope, t.Fence)
	if !a.m.core.Resigning(t.Scope) {
		a.m.w.checks.failf(check.FaithfulQueryProperty, t.Scope, "%s has given %s up, and does not wait for the answer", a.m.processName(), t.Scope)
	}
}

// effect acts on the resource of a scope that the member believes it leads.
func (a *app) effect(now core.Time) {
	m, rng := a.m, a.m.w.workload.rng
	t, ok := a.choose(now)
	if !ok {
		return
	}
	a.seq++
	e := effect{scope: t.Scope, fence: t.Fence, seq: a.seq}
	if rng.IntN(4) > 0 {
		a.send(e)
		return
	}
	// The member checked that it leads, but the effect may come late.
	a.after(2*m.ttl-1, func() { a.send(e) })
}

// choose picks a scope to act on. One act in sixteen is careless: it uses a grant that may
// have ended long ago.
func (a *app) choose(now core.Time) (core.Token, bool) {
	rng := a.m.w.workload.rng
	if len(a.known) > 0 && rng.IntN(16) == 0 {
		return a.known[rng.IntN(len(a.known))], true
	}
	held := a.m.core.Held(now)
	if a.m.core.Leads(now) != (len(held) > 0) {
		a.m.w.checks.failf(check.FaithfulQueryProperty, "", "%s holds %d scopes, and is wrong about whether it leads", a.m.processName(), len(held))
	}
	if len(held) == 0 {
		return core.Token{}, false
	}
	return held[rng.IntN(len(held))].Token, true
}

func (a *app) send(e effect) {
	w := a.m.w
	r := w.resourceOf(e.scope)
	w.network.Send(a.m.at, r.at, func() { r.receive(e) })
}

// resign gives up one scope without being asked.
func (a *app) resign(now core.Time) {
	held := a.m.core.Held(now)
	if len(held) == 0 {
		return
	}
	a.m.w.stats.Resignations++
	t := held[a.m.w.workload.rng.IntN(len(held))].Token
	a.mayLapse(t)
	a.mayFail(t)
	a.giveUp(t)
}

// mayLapse blames a late renewal for the end of one leadership in five.
func (a *app) mayLapse(t core.Token) {
	if t.Fence%5 == 0 && !a.m.w.scenario.scripted() {
		a.m.core.MarkLapsed(t.Scope, t.Fence)
	}
}

// mayFail blames failed work for the end of one leadership in three. The caller must release it at once.
func (a *app) mayFail(t core.Token) {
	if held, holds := a.m.believes(t.Scope); holds && held.Fence == t.Fence && t.Fence%3 == 0 && !a.m.w.scenario.scripted() {
		a.m.core.MarkFailed(t.Scope, t.Fence)
		unsent := a.m.w.checks.causes.unsentFailures
		unsent[a.m.core] = append(unsent[a.m.core], t)
	}
}

// changeStands makes the member stand for another scope, in place of or besides those it
// stood for.
func (a *app) changeStands(core.Time) {
	m, rng := a.m, a.m.w.workload.rng
	s := &m.standing
	if n := len(s.only); n > 0 && rng.IntN(2) == 0 {
		i := rng.IntN(n)
		m.core.Withdraw(s.only[i])
		s.only = slices.Delete(slices.Clone(s.only), i, i+1)
	}
	sel := &logpb.Selector{Id: m.w.scenario.scopeName(rng.IntN(m.w.scenario.Scopes))}
	if !slices.ContainsFunc(s.only, func(o *logpb.Selector) bool { return proto.Equal(o, sel) }) && m.stand(sel) == nil {
		s.only = append(slices.Clone(s.only), sel)
	}
	m.standsChangedAt = m.w.Now
	m.w.healthChanged()
}

// close ends the session in an orderly way. The process ends when that is acknowledged, or a
// while later, like one that is killed after its grace period.
func (a *app) close(now core.Time) {
	m, life := a.m, a.m.Incarnation
	m.w.tracef(m.member, "%s closes", m.processName())
	m.closing = true
	m.w.stats.Closes++
	if held := m.core.Held(now); len(held) > 0 {
		a.mayLapse(held[0].Token)
		a.mayFail(held[len(held)-1].Token)
	}
	m.core.Close()
	m.w.After(min(3*m.ttl, 10*sec), func() {
		if m.Up && m.Incarnation == life {
			m.Kill()
		}
	})
}
