package registry

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Observation is gossip's objection to electing a member, as recorded in the log.
type Observation struct {
	MemberID    string
	Health      core.Health // HealthAlive, HealthDead or HealthLeft
	Unsupported bool
}

// Ineligible returns why the member may not be elected: "unsupported", "left" or "dead", in this
// order of precedence. Empty: it may.
func (o Observation) Ineligible() string {
	switch {
	case o.Unsupported:
		return "unsupported"
	case o.Health == core.HealthLeft, o.Health == core.HealthDead:
		return o.Health.String()
	}
	return ""
}

var healthProtos = [...]logpb.Observation_Health{
	core.HealthAlive: logpb.Observation_HEALTH_ALIVE, core.HealthDead: logpb.Observation_HEALTH_DEAD, core.HealthLeft: logpb.Observation_HEALTH_LEFT,
}

func (o Observation) Proto() *logpb.Observation {
	return &logpb.Observation{MemberId: o.MemberID, Health: healthProtos[o.Health], Unsupported: o.Unsupported}
}

func observationOf(p *logpb.Observation) Observation {
	o := Observation{MemberID: p.MemberId, Health: core.HealthAlive, Unsupported: p.Unsupported}
	switch p.Health {
	case logpb.Observation_HEALTH_DEAD:
		o.Health = core.HealthDead
	case logpb.Observation_HEALTH_LEFT:
		o.Health = core.HealthLeft
	}
	return o
}

// observe applies gossip's observations of members. They end no leadership, and only decide who
// may be elected from now on.
func (g *Registry) observe(c *logpb.ObserveMembers) {
	for _, p := range c.Members {
		g.storeObservation(observationOf(p))
	}
	g.fillVacancies()
}

// storeObservation stores an observation if it differs from the current one.
func (g *Registry) storeObservation(o Observation) {
	_, known := g.state.Observed[o.MemberID]
	against := o.Ineligible() != ""
	switch {
	case known && g.Observation(o.MemberID) == o, !known && !against, !known && len(g.state.Observed) >= core.MaxGossipMembers:
		return
	case against:
		g.state.Observed[o.MemberID] = o.Proto()
	default:
		delete(g.state.Observed, o.MemberID)
	}
	g.updateBarred(o.MemberID)
	g.recordMember(core.EventMemberObserved, o.MemberID, cmp.Or(o.Ineligible(), core.HealthAlive.String()), o.Health.String())
}

// clearDeath forgets that a member was dead or had left, since it opened a session.
func (g *Registry) clearDeath(member string) {
	if o := g.Observation(member); o.Health != core.HealthAlive {
		o.Health = core.HealthAlive
		g.storeObservation(o)
	}
}

// barred reports whether a member may not be elected for any scope.
func (g *Registry) barred(member string) bool {
	if g.state.Cordoned[member] {
		return true
	}
	_, against := g.state.Observed[member]
	return against
}

// bars reports whether a session may not be elected for any scope.
func (g *Registry) bars(s *session) bool { return g.barred(s.MemberId) || len(g.groupCordonsOf(s)) > 0 }

// Observation returns what the log says about a member.
func (g *Registry) Observation(member string) Observation {
	if p := g.state.Observed[member]; p != nil {
		return observationOf(p)
	}
	return Observation{MemberID: member, Health: core.HealthAlive}
}

// Observed lists gossip's objections to electing members, as recorded in the log, sorted by
// member.
func (g *Registry) Observed() []Observation {
	all := make([]Observation, 0, len(g.state.Observed))
	for _, id := range core.SortedKeys(g.state.Observed) {
		all = append(all, g.Observation(id))
	}
	return all
}

// MemberStatus describes a member across all of its sessions.
type MemberStatus struct {
	Cordoned, Draining bool
	Ineligible         string // see Observation.Ineligible
	Sessions           int    // live sessions
	Leads              int    // scopes it leads
	HandingOver        int    // scopes it has been asked to hand over
	// Stuck is how many of its scopes nobody else can lead now. A drain leaves them with the
	// member until somebody can.
	Stuck int
}

// Member describes a member. To compute Stuck it examines the candidates of every scope the member
// leads.
func (g *Registry) Member(id string) MemberStatus {
	m := MemberStatus{Cordoned: g.state.Cordoned[id], Draining: g.state.Draining[id], Ineligible: g.Observation(id).Ineligible()}
	g.countLeaderships(&m, &logpb.Cordon{MemberId: id})
	return m
}

// countLeaderships counts the sessions of a group and their scopes.
func (g *Registry) countLeaderships(m *MemberStatus, c group) {
	inside := func(s *session) bool { return s.in(c) }
	count := func(sc *scope) bool {
		m.Leads++
		if sc.Ask != nil {
			m.HandingOver++
		}
		if !g.canMoveExcept(sc, inside) {
			m.Stuck++
		}
		return false
	}
	for _, s := range g.sessionsIn(c) {
		m.Sessions++
		core.SortedKeysWhere(s.leads, count) // their order does not matter, and sorting takes long
	}
}

// KnownMembers lists the members that have a live session or are cordoned, draining or ineligible,
// sorted.
func (g *Registry) KnownMembers() []string {
	known := slices.Concat(core.SortedKeys(g.members), core.SortedKeys(g.state.Cordoned), core.SortedKeys(g.state.Draining), core.SortedKeys(g.state.Observed))
	slices.Sort(known)
	return slices.Compact(known)
}
