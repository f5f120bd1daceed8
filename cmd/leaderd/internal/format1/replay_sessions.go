package format1

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// sessionsOf returns the sessions of a member, oldest first.
func (g *replay) sessionsOf(member string) (all []*session) {
	for _, id := range core.SortedKeysWhere(g.sessions, func(s *session) bool { return s.MemberId == member }) {
		all = append(all, g.sessions[id])
	}
	return all
}

func (g *replay) openSession(c *logpb.OpenSession) {
	old := g.sessions[c.Replaces]
	if old == nil && len(g.sessions) >= maxSessions || old != nil && old.MemberId != c.MemberId {
		return
	}
	if old != nil {
		g.removeSession(old, core.EventExpired, "process-proven-dead")
		g.elect()
	}
	s := newSession(&logpb.Session{Id: g.NextSession, MemberId: c.MemberId, Labels: c.Labels, Weight: c.Weight, TtlNs: c.TtlNs, OpenedAt: g.Revision})
	g.sessions[s.Id], g.NextSession, g.LongestTtlNs = s, s.Id+1, max(g.LongestTtlNs, s.TtlNs)
	if o := g.Observed[s.MemberId]; o != nil {
		g.believe(&logpb.Observation{MemberId: s.MemberId, Health: logpb.Observation_HEALTH_ALIVE, Unsupported: o.Unsupported})
	}
	for _, st := range c.Stands {
		s.Stands = append(s.Stands, &logpb.Stand{Session: s.Id, Selector: st.Selector, Priority: st.Priority})
	}
	if old != nil {
		g.restartFormation()
	}
	g.stood(s.Stands)
}

func (g *replay) endSession(id uint64, kind core.EventKind, reason string) {
	if s := g.sessions[id]; s != nil {
		g.removeSession(s, kind, reason)
		g.restartFormation()
		g.elect()
	}
}

func (g *replay) removeSession(s *session, kind core.EventKind, reason string) {
	for _, id := range core.SortedKeys(s.leads) {
		g.vacate(s.leads[id], kind, reason)
	}
	delete(g.sessions, s.Id)
}

// decide applies the registrar's decision about an unresponsive session.
func (g *replay) decide(k *logpb.KeeperDecision, term uint64) {
	if k.Term != term || k.Term < g.KeeperTerm || k.Term == g.KeeperTerm && k.Number <= g.KeeperNumber {
		return
	}
	g.KeeperTerm, g.KeeperNumber = k.Term, k.Number
	switch s := g.sessions[k.Session]; {
	case s == nil:
	case k.Kind == logpb.KeeperDecision_KIND_NOTE:
		s.Noted = true
		g.failOverFast(s)
	case k.Kind == logpb.KeeperDecision_KIND_CANCEL:
		s.Noted = false
	case k.Kind == logpb.KeeperDecision_KIND_EXPIRE:
		g.endSession(s.Id, core.EventExpired, "session-expired")
	}
}

// inOrder returns the session of a stand or withdrawal, unless a later one has taken effect.
func (g *replay) inOrder(id, number uint64) *session {
	s := g.sessions[id]
	if s == nil || number != 0 && number <= s.Wish {
		return nil
	}
	s.Wish = max(s.Wish, number)
	return s
}

func sameSelector(a, b *logpb.Selector) bool {
	return a.GetId() == b.GetId() && a.GetKind() == b.GetKind() && a.GetNamespace() == b.GetNamespace() && maps.Equal(a.GetLabels(), b.GetLabels())
}

func (g *replay) stand(c *logpb.Stand) {
	s := g.inOrder(c.Session, c.Number)
	if s == nil {
		return
	}
	size := proto.Size(c.Selector)
	for _, st := range s.Stands {
		if sameSelector(st.Selector, c.Selector) {
			st.Priority = c.Priority
			return
		}
		size += proto.Size(st.Selector)
	}
	if len(s.Stands) < maxStands && size <= maxStandBytes {
		s.Stands = append(s.Stands, &logpb.Stand{Session: s.Id, Selector: c.Selector, Priority: c.Priority})
		g.stood(s.Stands[len(s.Stands)-1:])
	}
}

func (g *replay) withdraw(c *logpb.Withdraw) {
	if s := g.inOrder(c.Session, c.Number); s != nil {
		before := len(s.Stands)
		if s.Stands = slices.DeleteFunc(s.Stands, func(st *logpb.Stand) bool { return sameSelector(st.Selector, c.Selector) }); len(s.Stands) < before {
			g.restartFormation()
		}
	}
}

// stood ends the formation if enough members campaign, and elects for the scopes of new stands.
func (g *replay) stood(stands []*logpb.Stand) {
	if g.Forming && g.WaitNs == 0 && g.ClusterId != "" && g.campaigning() >= max(int(g.FormationMembers), 1) {
		g.Forming = false
	}
	for id, sc := range g.vacant {
		if _, selected := priorityFor(stands, sc.Spec); selected {
			g.electable[id] = sc
		}
	}
	g.elect()
}

// campaigning counts the members that stand for something.
func (g *replay) campaigning() int {
	members := map[string]bool{}
	for _, s := range g.sessions {
		if len(s.Stands) > 0 {
			members[s.MemberId] = true
		}
	}
	return len(members)
}

func (g *replay) restartFormation() {
	if !g.Forming && g.FormationMembers > 1 && g.campaigning() == 0 {
		g.Forming = true
		g.Formation++
	}
}

func (g *replay) endFormation(formation uint64) {
	if g.Forming && formation == g.Formation {
		g.Forming, g.WaitNs = false, 0
		g.elect()
	}
}
