package tables

import (
	"cmp"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// This file holds what bars a session from elections: cordons, drains and gossip's observations.

// Group is what a cordon applies to. Both [logpb.Cordon] and [logpb.GroupCordon] describe one.
type Group interface {
	GetMemberId() string
	GetProcess() string
	GetLabel() string
}

// GroupKey returns a group's key in State.GroupCordons. It is unique, because only labels contain '='.
func GroupKey(c Group) string {
	return cmp.Or(c.GetLabel(), core.ProcessID(c.GetMemberId(), c.GetProcess()))
}

func (s *Session) InGroup(c Group) bool {
	if key, value, labelled := strings.Cut(c.GetLabel(), "="); labelled {
		return s.Labels[key] == value
	}
	return s.MemberId == c.GetMemberId() && s.matchesProcess(c.GetProcess())
}

// SessionsIn lists the live sessions of a group, oldest first.
func (g *Tables) SessionsIn(c Group) (found []*Session) {
	ids := g.SessionsByMember[c.GetMemberId()]
	if c.GetLabel() != "" {
		ids = g.SessionsAfter(0, len(g.Sessions))
	}
	for _, id := range ids {
		if s := g.Sessions[id]; s.InGroup(c) {
			found = append(found, s)
		}
	}
	return found
}

// GroupCordonsOf lists the group cordons that apply to a session.
func (g *Tables) GroupCordonsOf(s *Session) (found []*logpb.GroupCordon) {
	if len(g.State.GroupCordons) == 0 {
		return nil
	}
	if c := g.State.GroupCordons[s.ProcessID()]; c != nil {
		found = append(found, c)
	}
	for _, key := range core.SortedKeys(s.Labels) {
		if c := g.State.GroupCordons[key+"="+s.Labels[key]]; c != nil {
			found = append(found, c)
		}
	}
	return found
}

// CordonedBy returns the member, MEMBER/PROCESS or KEY=VALUE by which a session is cordoned. It is empty if there is none.
func (g *Tables) CordonedBy(s *Session) string {
	if g.State.Cordoned[s.MemberId] {
		return s.MemberId
	}
	if all := g.GroupCordonsOf(s); len(all) > 0 {
		return GroupKey(all[0])
	}
	return ""
}

// IsDraining reports whether any drain applies to a session.
func (g *Tables) IsDraining(s *Session) bool {
	return g.State.Draining[s.MemberId] || s.Barred && slices.ContainsFunc(g.GroupCordonsOf(s), (*logpb.GroupCordon).GetDrain)
}

// DrainWithin returns the shortest time limit of the drains that apply to a session.
func (g *Tables) DrainWithin(s *Session) (ns int64, bounded bool) {
	ns, bounded = g.State.DrainWithinNs[s.MemberId]
	if !s.Barred {
		return ns, bounded
	}
	for _, c := range g.GroupCordonsOf(s) {
		if c.WithinNs != nil && (!bounded || *c.WithinNs < ns) {
			ns, bounded = *c.WithinNs, true
		}
	}
	return ns, bounded
}

// DrainBatchSize is how many handovers a drain requests from one session at a time: as many scopes as one
// resignation can release. The member keeps leading its other scopes until their turn.
const DrainBatchSize = core.MaxResigns

// DrainsAtOnce reports whether a session's drain has a time limit. Such a drain requests all handovers at
// once, because every further slice would get the full time again.
func (g *Tables) DrainsAtOnce(s *Session) bool {
	_, bounded := g.DrainWithin(s)
	return bounded && g.Follows(rule.TimedDrainsAskAtOnce)
}

// DrainLimit is how many handovers a drain requests from a session at a time.
func (g *Tables) DrainLimit(s *Session) int {
	if g.DrainsAtOnce(s) {
		return core.MaxLeads
	}
	return DrainBatchSize
}

// IsGone reports whether a cordoned process has no session left.
func IsGone(c *logpb.GroupCordon) bool { return c.GoneNs != nil }

// GoneTooLong lists the cordoned processes that have been gone for [core.MaxGone] at wallNs.
func (g *Tables) GoneTooLong(wallNs int64) []string {
	return core.SortedKeysWhere(g.State.GroupCordons, func(c *logpb.GroupCordon) bool {
		return IsGone(c) && wallNs-*c.GoneNs >= int64(core.MaxGone)
	})
}

// Observation is gossip's objection to electing a member, as recorded in the log.
type Observation struct {
	MemberID    string
	Health      core.Health // HealthAlive, HealthDead or HealthLeft
	Unsupported bool
}

// Ineligible returns why the member may not be elected: "unsupported", "left" or "dead", in this
// order of precedence. It is empty if the member is eligible.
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

func ObservationOf(p *logpb.Observation) Observation {
	o := Observation{MemberID: p.MemberId, Health: core.HealthAlive, Unsupported: p.Unsupported}
	switch p.Health {
	case logpb.Observation_HEALTH_DEAD:
		o.Health = core.HealthDead
	case logpb.Observation_HEALTH_LEFT:
		o.Health = core.HealthLeft
	}
	return o
}

// Observation returns what the log says about a member.
func (g *Tables) Observation(member string) Observation {
	if p := g.State.Observed[member]; p != nil {
		return ObservationOf(p)
	}
	return Observation{MemberID: member, Health: core.HealthAlive}
}

// MemberBarred reports whether a member may not be elected for any scope.
func (g *Tables) MemberBarred(member string) bool {
	if g.State.Cordoned[member] {
		return true
	}
	_, against := g.State.Observed[member]
	return against
}

// SessionBarred reports whether a session may not be elected for any scope.
func (g *Tables) SessionBarred(s *Session) bool {
	return g.MemberBarred(s.MemberId) || len(g.GroupCordonsOf(s)) > 0
}
