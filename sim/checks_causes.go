package sim

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// lossCauses holds everything that may end a leadership, for [check.CausedLossProperty]. It is taken from what
// members and gossip really said, not from the registry's account of it.
type lossCauses struct {
	unsentFailures map[*lease.Member][]core.Token // whose release has not been requested yet

	resigned, asked, evicted map[uint64]bool         // by fence
	closed, replaced         map[core.SessionID]bool // at the member's request
	released                 map[core.SessionID]bool // an elector has given its Lease up
	exited                   map[core.SessionID]bool // a witness saw the exit of its process
	takes                    map[string]bool         // by correlation id; a take resigns at once if its run is refused
	suspectedAt              map[*member]int64       // when gossip last called it suspect or dead
}

func newLossCauses() lossCauses {
	return lossCauses{
		resigned: map[uint64]bool{}, asked: map[uint64]bool{}, evicted: map[uint64]bool{},
		closed: map[core.SessionID]bool{}, replaced: map[core.SessionID]bool{}, suspectedAt: map[*member]int64{},
		exited: map[core.SessionID]bool{}, released: map[core.SessionID]bool{}, takes: map[string]bool{},
		unsentFailures: map[*lease.Member][]core.Token{},
	}
}

// requested notes what a member asks the registry to end.
func (c *lossCauses) requested(messages []core.MemberMessage) {
	for i := range messages {
		command := messages[i].Command
		for _, l := range command.GetResign().GetGivenUp() {
			c.resigned[l.Fence] = true
		}
		if id := command.GetCloseSession().GetSession(); id != 0 {
			c.closed[core.SessionID(id)] = true
		}
		if id := command.GetOpenSession().GetReplaces(); id != 0 {
			c.replaced[core.SessionID(id)] = true
		}
	}
}

// checkFailuresSent checks that the first request that releases failed work says so.
func (c *checks) checkFailuresSent(m *lease.Member, messages []core.MemberMessage) {
	for i := 0; i < len(messages) && len(c.causes.unsentFailures[m]) > 0; i++ {
		resign, closing := messages[i].Command.GetResign(), messages[i].Command.GetCloseSession()
		c.causes.unsentFailures[m] = slices.DeleteFunc(c.causes.unsentFailures[m], func(t core.Token) bool {
			released := closing.GetSession() == uint64(t.Session) ||
				resign.GetSession() == uint64(t.Session) && slices.ContainsFunc(resign.GivenUp, func(l *logpb.Leadership) bool { return l.Fence == t.Fence })
			if released && len(resign.GetFinished()) == 0 && !slices.Contains(slices.Concat(resign.GetFailed(), closing.GetFailed()), t.Fence) {
				c.failf(check.TrueVacancyProperty, t.Scope, "{%v} does not say that the work under fence %d has failed", messages[i].Command, t.Fence)
			}
			return released
		})
	}
}

// checkCause checks that what a record gives as the reason for the end of a leadership has happened.
func (c *checks) checkCause(r *core.Record) {
	kind, id := core.EventKind(r.Kind), core.SessionID(r.Session)
	if kind == core.EventDrainRequested {
		c.causes.asked[r.Fence] = true
		c.causes.evicted[r.Fence] = c.causes.evicted[r.Fence] || r.Subject == core.AtOnce
	}
	if !kind.EndsLeadership() {
		return
	}
	if core.DetailsOf(r).WorkFailed {
		c.w.probe("service failed")
	}
	caused := c.causes.resigned[r.Fence] || c.causes.takes[r.CorrelationId]
	switch r.Reason {
	case core.ReasonSessionEnded:
		caused = c.causes.closed[id]
	case core.ReasonLapsed:
		caused = caused || c.causes.closed[id]
	case core.ReasonReplaced:
		caused = c.causes.replaced[id]
	case core.ReasonExited:
		caused = c.causes.exited[id] || c.owners[id] == nil // the process may have died before it learned of the session
	case core.ReasonMoved:
		caused = c.w.relocated(id)
	case core.ReasonExpired, core.ReasonSuspected:
		caused = c.w.mayBeSilent(id, r.Reason == core.ReasonSuspected)
	}
	if !caused {
		c.failf(check.CausedLossProperty, r.Scope, "the registry took %s (fence %d) from %s for the reason %s, which has not happened", r.Scope, r.Fence, r.MemberId, r.Reason)
	}
}

// mayBeSilent reports whether anything explains that a registrar misses a session: a fault of the member, of any
// replica or of a link between them, or a lost message. For a suspicion, gossip is an explanation too.
func (w *World) mayBeSilent(id core.SessionID, suspected bool) bool {
	m := w.memberWith(id)
	if w.checks.sla == nil || m == nil || m.core == nil || m.core.Session() != id || m.deaf() || !w.undisturbed(m) {
		return true
	}
	long, all := w.Now-2*int64(w.scenario.unledFor(m.ttl)), uint(1)<<len(w.replicas)-1
	reachesAll := slices.ContainsFunc(w.health.majorities, func(maj majority) bool { return maj.set == all && maj.members[m.index] <= long })
	unlucky := w.network.unlucky[id]
	at, gossiped := w.checks.causes.suspectedAt[m.gossiper()]
	return !reachesAll || len(unlucky) > 0 && unlucky[len(unlucky)-1] > long || suspected && gossiped && at > long
}

// checkLosses checks that a member had a cause for everything that it gave up in a step. acted says that its
// application did something in the step; promised is its lease before the step.
func (w *World) checkLosses(m *member, changes []lease.MemberChange, acted bool, promised promise) {
	c := w.checks
	for i := range changes {
		change := &changes[i]
		t, caused := &change.Token, true
		switch {
		case w.relocated(change.Session):
		case change.Kind == lease.ChangeSessionLost && change.Reason == lease.ReasonLeaseLapsed:
			caused = promised.session != change.Session || m.now() >= promised.until
		case change.Kind == lease.ChangeSessionLost:
			caused = !c.reference.sessions[change.Session]
		case change.Kind != lease.ChangeLost:
		case change.Reason == lease.ReasonTaken:
			caused = c.reference.leaders[t.Scope].Fence != t.Fence
		case change.Reason == lease.ReasonInsisted:
			caused = c.causes.evicted[t.Fence]
		case change.Reason == core.ReasonResigned:
			caused = acted || c.causes.asked[t.Fence] || m.app.readyAt[t.Scope] == never
		}
		if !caused {
			what := t.Scope
			if what == "" {
				what = "its session"
			}
			c.failf(check.CausedLossProperty, t.Scope, "%s gave up %s for the reason %s, which has not happened", m.processName(), what, change.Reason)
		}
	}
}
