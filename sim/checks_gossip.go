package sim

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

// reportWithin is how long a registrar may take to report a split-brain that it hears of.
const reportWithin = 3 * time.Second

// sessionLost checks whether anything explains that a member lost its session. It tries one replica
// after another, and a lease has time for one that does not answer.
func (w *World) sessionLost(m *member, c *lease.MemberChange) {
	silent := lists.Count(w.replicas, func(r *replica) bool { return !r.Up || r.Paused || r.slow > 0 || !w.network.Open(m.at, r.at) })
	if m.ttl < 250*ms+w.scenario.roundTrip() && w.health.stoodStill > max(w.Now-int64(m.ttl), 0) {
		return // only a longer lease outlasts a moment in which all replicas stand still
	}
	if w.checks.kept != nil && silent < 2 && !m.deaf() && !w.relocated(c.Session) && w.undisturbed(m) && !w.network.lostAllRenewals(c.Session, m.ttl) {
		w.checks.kept.Lost(w.Now, m.processName(), c.Session, c.Reason)
	}
}

// leaderSuspected does the same for a leader that was replaced on suspicion right after all
// replicas stood still. At other times a suspicion may have a cause: a lost message, or false
// or late gossip.
func (w *World) leaderSuspected(r *core.Record) {
	if w.checks.kept == nil || w.Now > w.health.stoodStill+int64(500*ms) {
		return
	}
	for _, m := range w.members {
		gossiped := w.Now-w.checks.causes.suspectedAt[m.gossiper()] < int64(m.ttl+500*ms)
		unlucky := w.network.lostRenewals(m.session, 1, core.NoteAfter(m.ttl))
		if m.Up && m.session == core.SessionID(r.Session) && w.undisturbed(m) && !gossiped && !unlucky {
			w.checks.kept.Replaced(w.Now, m.processName(), r.Scope)
		}
	}
}

// undisturbed reports whether no fault has touched the member or the registry for long.
func (w *World) undisturbed(m *member) bool {
	long := w.Now - 2*int64(w.scenario.unledFor(m.ttl))
	well := false
	for i := range w.health.majorities {
		maj := &w.health.majorities[i]
		well = well || maj.members[m.index] <= long
	}
	return well && !m.closing && w.registrarSince() <= long && w.health.troubled <= long
}

// registrarSince is since when a healthy registrar leads the log; never: there is none.
func (w *World) registrarSince() int64 {
	if w.health.term.replica == 0 {
		return never
	}
	return w.health.registrarSince
}

// claimed notes what a member claims falsely in a keepalive that no fault keeps from the registrar.
func (c *checks) claimed(m *member) {
	if c.splitBrain == nil {
		return
	}
	if leader, led := c.reference.leaders[m.falsely.Scope]; m.falsely.Fence == 0 || !c.w.undisturbed(m) || led && leader.Fence == m.falsely.Fence {
		c.splitBrain.Agrees(m.session)
		return
	}
	c.splitBrain.Claims(c.w.Now, m.session, m.ttl, m.member, m.falsely)
}
