package sim

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// places reports whether the scenario has named processes, coordinators or zones.
func (s *Scenario) places() bool {
	return s.Zones > 0 || s.Workload.AssignEvery > 0 || s.Workload.ProcessEvery > 0
}

// checkOwedMoves checks that a healthy registrar starts the handovers that assignments, drains and zones call for. Other
// checks see to it that a handover ends, and ends at its successor.
func (w *World) checkOwedMoves() {
	c, h, s := w.checks, &w.health, &w.scenario
	if !s.places() || w.Now%int64(4*sampleEvery) != 0 {
		return
	}
	before := c.owed
	c.owed = nil
	if h.term.replica == 0 || !w.reliable() || c.shadow.registry == nil || c.shadow.state.Revision != c.reference.revision {
		return
	}
	r := w.replicas[h.term.replica-1]
	c.owed = map[transition.Move]int64{}
	for _, move := range transition.OwedMoves(c.shadow.state, r.Wall(), s.Limits, s.RebalanceInterval >= 0) {
		since, known := before[move]
		if !known {
			since = w.Now
		}
		c.owed[move] = since
		if late := time.Duration(w.Now - max(since, h.registrarSince)); late > w.startsWithin(move) {
			c.failf(move.Property, move.Scope, "%s has not asked for %s for %v, although %s", r.Name, move.Scope, late, move.Why)
		}
	}
}

// startsWithin bounds how long a healthy registrar takes to start a handover. It rebalances at least four scopes at a time.
func (w *World) startsWithin(move transition.Move) time.Duration {
	if move.Property == check.MetAssignmentProperty {
		return w.answerWithin() + sec
	}
	rounds := 1 + w.scenario.Scopes/4
	return w.answerWithin() + time.Duration(rounds)*max(w.scenario.RebalanceInterval.D(), core.DefaultRebalanceInterval)
}

// followCordons notes the cordons of members, processes and zones.
func (r *reference) followCordons(g *registry.Registry) {
	clear(r.cordoned)
	for _, m := range g.Cordoned() {
		r.cordoned[m] = true
	}
	for key := range g.State().GroupCordons {
		r.cordoned[key] = true
	}
}

// cordons reports whether a process is cordoned by its member id, its name or its zone.
func (r *reference) cordons(member, process, zone string) bool {
	return len(r.cordoned) > 0 && (r.cordoned[member] || r.cordoned[core.ProcessID(member, process)] || r.cordoned[zoneLabel+"="+zone])
}

// cordonsMember is like cordons. A session from before protocol 5 lacks its process's name.
func (r *reference) cordonsMember(m *member) bool {
	return len(r.cordoned) > 0 && (r.cordons(m.member, m.addressedAs(), m.zone()) || r.cordonsSession(m.session))
}

func (r *reference) cordonsSession(id core.SessionID) bool {
	s := r.status(id)
	return s != nil && r.cordons(s.MemberID, s.Process, s.Labels[zoneLabel])
}

// status returns a live session, or nil.
func (r *reference) status(id core.SessionID) *registry.SessionStatus {
	for i := range r.statuses {
		if r.statuses[i].ID == id {
			return &r.statuses[i]
		}
	}
	return nil
}

// addresses reports whether a cordon is about a leader's member, process or zone.
func (r *reference) addresses(c *logpb.Cordon, t core.Token) bool {
	if c.GetLabel() == "" {
		return c.GetMemberId() == t.LeaderID && (c.Process == "" || c.Process == core.ProcessName(t.Process, t.Session))
	}
	s := r.status(t.Session)
	return s == nil || c.Label == zoneLabel+"="+s.Labels[zoneLabel] // a session that has just opened may be in any zone
}

// assigns reports whether a command sets, clears or follows the assignment of a scope.
func assigns(c *logpb.Command, scope string) bool {
	return slices.Contains(c.GetFollowAssignments().GetScopes(), scope) ||
		slices.ContainsFunc(c.GetAssign().GetAssignments(), func(a *logpb.Assignment) bool { return a.Scope == scope })
}

// place adds what a scope's assignment and placement say about a candidate for the election that gave t. In a fast
// failover, the zone of the suspected leader counts as stable.
func (r *reference) place(c *check.Candidate, g *registry.Registry, t core.Token) {
	d, sessions := r.scopes[t.Scope], g.State().Sessions
	p := d.spec.Placement
	if d.assigned == nil && p == nil {
		return
	}
	x := sessions[slices.IndexFunc(sessions, func(x *logpb.Session) bool { return x.Id == uint64(c.Session) })]
	c.Assigned, c.Unstable = transition.IsAssignee(x, d.assigned), !transition.Stable(x, p, t.IssuedAtWall)
	if former := r.status(r.leaders[t.Scope].Session); former != nil && c.Unstable && endedOnSuspicion(g, r.leaders[t.Scope]) {
		c.Unstable = transition.Zone(x, p) != former.Labels[p.GetLabel()]
	}
	if c.ZoneRank = transition.ZoneRank(x, p); p.GetSpread() {
		c.SpreadZone = transition.Zone(x, p)
	}
}

// mayCallOff reports whether a request is a rebalance to a member that has a session which is not stable, at the election
// that gave t. Package transition checks these elections.
func (r *reference) mayCallOff(g *registry.Registry, t core.Token, ask core.Ask) bool {
	p := r.scopes[t.Scope].spec.Placement
	return p != nil && ask.Reason == core.AskRebalance && slices.ContainsFunc(g.State().Sessions, func(x *logpb.Session) bool {
		return x.MemberId == ask.To && !transition.Stable(x, p, t.IssuedAtWall)
	})
}

// endedOnSuspicion reports whether a fast failover has ended a leadership.
func endedOnSuspicion(g *registry.Registry, t core.Token) bool {
	return slices.ContainsFunc(g.History().Records(), func(r *core.Record) bool {
		return r.Fence == t.Fence && r.Reason == core.ReasonSuspected
	})
}

// probePlacement counts the records of assignments and zones.
func (w *World) probePlacement(r *core.Record) {
	if !w.scenario.places() {
		return
	}
	switch d := core.DetailsOf(r); {
	case d.Basis != "":
		w.probe("elected as " + string(d.Basis))
	case d.Label != "" && r.Reason == core.AskDrain:
		w.probe("zone drained")
	case core.EventKind(r.Kind) == core.EventMemberCordoned && d.Process != "" && r.Reason == core.AskDrain:
		w.probe("process drained")
	case r.Reason == core.ReasonUnassigned || r.Reason == core.ReasonProcessGone:
		w.probe(r.Reason)
	}
}
