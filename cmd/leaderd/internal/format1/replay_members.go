package format1

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// cordon sets or lifts a cordon. Before protocol version 3 it made no record, and a drain asked for everything once.
func (g *replay) cordon(c *logpb.Cordon) {
	member, had := c.MemberId, g.Cordoned[c.MemberId]
	switch {
	case !c.Cordoned:
		g.uncordon(member)
		return
	case !had && len(g.Cordoned) >= maxSessions:
		return
	}
	g.Cordoned[member] = true
	if g.ActiveVersion < 3 {
		for _, sc := range g.ledBy(member) {
			if c.Drain {
				g.ask(sc, core.AskDrain, "")
			}
		}
		return
	}
	switch {
	case c.Drain && (!had || !g.Draining[member]):
		g.keep(&core.Record{Kind: uint32(core.EventMemberCordoned), MemberId: member, Reason: core.AskDrain})
	case !had:
		g.keep(&core.Record{Kind: uint32(core.EventMemberCordoned), MemberId: member, Reason: "cordon"})
	}
	if c.Drain {
		g.Draining[member] = true
		for _, s := range g.sessionsOf(member) {
			g.drain(s, "")
		}
	}
}

func (g *replay) uncordon(member string) {
	if g.Cordoned[member] && g.ActiveVersion >= 3 {
		g.keep(&core.Record{Kind: uint32(core.EventMemberUncordoned), MemberId: member, Reason: "uncordon"})
		delete(g.Draining, member)
		for _, sc := range g.ledBy(member) {
			if sc.Ask.GetReason() == core.AskDrain {
				g.cancelAsk(sc)
			}
		}
	}
	delete(g.Cordoned, member)
	if len(g.sessionsOf(member)) > 0 {
		g.reconsiderVacancies()
	}
	g.elect()
}

// ledBy returns the scopes of a member, by session and then by id.
func (g *replay) ledBy(member string) (led []*logpb.Scope) {
	for _, s := range g.sessionsOf(member) {
		for _, id := range core.SortedKeys(s.leads) {
			led = append(led, s.leads[id])
		}
	}
	return led
}

// drain asks a session for the next batch of its scopes, whose ids follow after.
func (g *replay) drain(s *session, after string) {
	budget := drainBudget
	for _, id := range core.SortedKeysWhere(s.leads, func(sc *logpb.Scope) bool { return sc.Ask == nil && sc.Spec.Id > after }) {
		if budget -= len(g.sessions); budget < 0 || len(s.drained) >= drainBatch {
			return
		}
		if !g.Forming && g.hasSuccessor(s.leads[id], s.MemberId) {
			g.ask(s.leads[id], core.AskDrain, "")
		}
	}
}

func (g *replay) hasSuccessor(sc *logpb.Scope, leader string) bool {
	for _, s := range g.sessions {
		if _, eligible := g.eligible(s, sc); eligible && !s.Noted && s.MemberId != leader {
			return true
		}
	}
	return false
}

func (g *replay) observe(observations []*logpb.Observation) {
	invalid := func(o *logpb.Observation) bool { return core.CheckMemberID("", o.MemberId) != nil }
	if len(observations) > maxObservations || slices.ContainsFunc(observations, invalid) {
		return
	}
	for _, o := range observations {
		o.Health = max(o.Health, logpb.Observation_HEALTH_ALIVE)
		g.believe(o)
	}
	g.elect()
}

// believe notes what gossip says about a member. Only objections to electing it are kept.
func (g *replay) believe(o *logpb.Observation) {
	health := "alive"
	switch o.Health {
	case logpb.Observation_HEALTH_DEAD:
		health = "dead"
	case logpb.Observation_HEALTH_LEFT:
		health = "left"
	default:
	}
	reason := health
	if o.Unsupported {
		reason = "unsupported"
	}
	switch had := g.Observed[o.MemberId]; {
	case proto.Equal(had, o), had == nil && (reason == "alive" || len(g.Observed) >= maxObserved):
		return
	case reason == "alive":
		delete(g.Observed, o.MemberId)
		g.reconsiderVacancies()
	default:
		g.Observed[o.MemberId] = o
	}
	g.keep(&core.Record{Kind: uint32(core.EventMemberObserved), MemberId: o.MemberId, Reason: reason, Subject: health})
}
