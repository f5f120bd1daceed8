package sim

import (
	"cmp"
	"time"

	"github.com/omnirelay/leadership/core"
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
	if h.term.replica == 0 || !w.reliable() || w.currentState() == nil {
		return
	}
	r := w.replicas[h.term.replica-1]
	c.owed = map[transition.Move]int64{}
	for _, move := range transition.OwedMoves(c.shadow.state, r.Wall(), s.Limits, s.RebalanceInterval >= 0) {
		c.owed[move] = cmp.Or(before[move], w.Now)
		if late := time.Duration(w.Now - max(c.owed[move], h.registrarSince)); late > w.startsWithin(move) {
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

// followCordons notes the cordons of members, processes and zones, and whose version gossip calls unsupported.
func (r *reference) followCordons(g *registry.Registry) {
	clear(r.cordoned)
	clear(r.unsupported)
	for _, o := range g.Observed() {
		r.unsupported[o.MemberID] = o.Unsupported
	}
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
