package apply

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file adds and removes candidacies, begins and ends formations, and keeps the back-offs of sessions.

func (g *Machine) addCandidacy(c *logpb.Stand) *core.Error {
	s, err := g.liveSession(c.Session)
	if err != nil {
		return err
	}
	g.EditSession(s)
	if !acceptIntent(s, c.Number) {
		return nil
	}
	st := &logpb.Stand{Session: c.Session, Selector: c.Selector, Priority: c.Priority, Since: g.waitingSince(c.Selector), Reports: c.Reports, Lock: c.Lock}
	for i, old := range s.Stands {
		if core.SameSelector(old.Selector, c.Selector) {
			s.Stands, st.Since = slices.Clone(s.Stands), old.Since
			if s.Stands[i] = st; !s.Barred {
				g.removeCandidacies(s, old)
				g.Candidacies.Add(s, st)
			}
			g.IndexSelectors(s)
			return nil
		}
	}
	if len(s.Stands) >= core.MaxStands {
		return core.OverLimit("stands", "%s", g.refusalText("the session campaigns with too many selectors; withdraw one"))
	}
	if n := tables.SelectorBytes(s.Stands) + proto.Size(c.Selector); n > core.MaxStandBytes {
		return core.OverLimit("stands", g.refusalText("the session's selectors would take %d bytes, and the limit is %d; withdraw one"), n, core.MaxStandBytes)
	}
	more := tables.CandidacySize(st)
	if err := g.checkSessionBytes(more); err != nil {
		return err
	}
	undeclared := g.UndeclaredScopes(c)
	if err := g.admitScopes(undeclared, core.MaxStoodScopes); err != nil {
		return err
	}
	for _, spec := range undeclared {
		g.declareScope(spec)
	}
	g.SessionBytes += more
	s.Stands = append(slices.Clip(s.Stands), st)
	g.IndexSelectors(s)
	g.countNamed(1, st)
	g.makeNamedScopesPermanent(c)
	g.electAfterCandidacies(s, st)
	return nil
}

// acceptIntent reports whether a candidacy or withdrawal is newer than the last one that took effect,
// and records its number. Number 0 is always accepted.
func acceptIntent(s *session, number uint64) bool {
	if number == 0 {
		return true
	}
	if number <= s.Wish {
		return false
	}
	s.Wish = number
	return true
}

// electAfterCandidacies processes the new candidacies of s: it ends the formation if enough members campaign, and elects
// leaders.
func (g *Machine) electAfterCandidacies(s *session, added ...*logpb.Stand) {
	g.markJoined(s, added)
	g.inheritFailures(s, added)
	if !s.Barred {
		g.addCandidacies(s, added...)
	}
	if g.State.Forming && g.State.WaitNs == 0 && g.State.ClusterId != "" && g.EnoughMembersCampaign(max(g.State.FormationMembers, 1)) {
		g.finishFormation()
	}
	g.fillVacancies()
}

func (g *Machine) withdraw(c *logpb.Withdraw, result *core.Result) *core.Error {
	s, err := g.liveSession(c.Session)
	if err != nil {
		return err
	}
	g.EditSession(s)
	if !acceptIntent(s, c.Number) {
		return nil
	}
	n := len(s.Stands)
	s.Stands = slices.DeleteFunc(slices.Clone(s.Stands), func(st *logpb.Stand) bool {
		gone := core.SameSelector(st.Selector, c.Selector)
		if gone && !s.Barred {
			g.removeCandidacies(s, st)
		}
		if gone {
			g.countNamed(-1, st)
			g.SessionBytes -= tables.CandidacySize(st)
		}
		return gone
	})
	g.IndexSelectors(s)
	if len(s.Stands) == n {
		return core.Refuse(core.CodeNotFound, g.refusalText("session %d does not campaign with that selector"), c.Session)
	}
	g.startFormation()
	if result.Draining = c.Drain; c.Drain {
		g.beginShutdown(s, c.Selector)
	}
	g.shortenUselessPrepares(s)
	return nil
}

// addCandidacies adds candidacies of s to the index. For a selector that had no candidate yet, it opens the matching
// vacancies. Other scopes are already filled, since members become eligible only here, or are left to
// registry.Registry.PlanElections, since their candidates are full.
func (g *Machine) addCandidacies(s *session, candidacies ...*logpb.Stand) {
	g.reportPolicy().candidatesChanged()
	for _, st := range candidacies {
		if first := g.Candidacies.Add(s, st); first && !g.State.Forming {
			g.openVacancies(st.Selector)
		} else if len(g.Vacant.ByID) > 0 && g.outcome != nil {
			g.outcome.Unfilled = true
		}
	}
}

// removeCandidacies is the inverse of addCandidacies.
func (g *Machine) removeCandidacies(s *session, candidacies ...*logpb.Stand) {
	g.successors = nil
	for _, st := range candidacies {
		g.Candidacies.Remove(s, st)
	}
}

// updateBarred adds or removes the candidacies of a member's sessions after it was barred or readmitted.
func (g *Machine) updateBarred(member string) {
	for _, id := range g.SessionsByMember[member] {
		g.updateSessionBarred(g.Sessions[id])
	}
}

// updateSessionBarred is updateBarred for one session.
func (g *Machine) updateSessionBarred(s *session) {
	switch barred := g.SessionBarred(s); {
	case s.Barred == barred:
	case barred:
		s.Barred = true
		g.removeCandidacies(s, s.Stands...)
		g.shortenUselessPrepares(s)
	default:
		s.Barred = false
		g.addCandidacies(s, s.Stands...)
	}
}

// startFormation starts a new formation if no member campaigns any more. Otherwise the first process to come back would get
// every scope.
func (g *Machine) startFormation() {
	if g.State.Forming || g.State.FormationMembers <= 1 || len(g.Candidacies.BySelector) > 0 || g.EnoughMembersCampaign(1) {
		return
	}
	g.State.Forming = true
	g.State.Formation++
}

func (g *Machine) endFormation(c *logpb.EndFormation) {
	if g.State.Forming && c.Formation == g.State.Formation {
		g.finishFormation()
		g.fillVacancies()
	}
}

// finishFormation ends the formation and opens every vacancy.
func (g *Machine) finishFormation() {
	g.State.Forming, g.State.WaitNs = false, 0
	g.openVacancies(nil)
}

// mayBackOff reports whether there is room for another back-off of a session.
func (g *Machine) mayBackOff(s *session) bool {
	own := 0
	for _, id := range g.SessionsByMember[s.MemberId] {
		own += len(g.Sessions[id].BackOffs)
	}
	return g.BackOffs < core.MaxRests && (own < maxBackOffsPerMember || !g.Follows(rule.BackOffsPerMember))
}

// beginBackOffs makes a session back off from scopes, skipping undeclared ones. If there are too many back-offs, the
// session may still be elected: its member then releases the scope and reports the back-off again.
func (g *Machine) beginBackOffs(s *session, scopes []string) {
	for _, id := range scopes {
		sc := g.Scopes[id]
		if sc == nil {
			continue
		}
		if !sc.IsBackingOff(s) && g.mayBackOff(s) {
			backOffs := append(g.liveBackOffs(sc), s.Id)
			slices.Sort(backOffs)
			g.setBackOffs(sc, backOffs)
		}
		switch {
		case sc.Ask.GetPreparing() != s.Id:
		case g.Follows(rule.BackOffLeavesHandover): // it stays out of this handover even if it is ready again at once
			g.failPrepare(sc)
		default:
			g.tryNextSuccessor(sc)
		}
	}
}

// liveBackOffs lists the live sessions that are backing off from a scope.
func (g *Machine) liveBackOffs(sc *scope) []uint64 {
	return slices.DeleteFunc(slices.Clone(sc.Rests), func(id uint64) bool { return g.Sessions[core.SessionID(id)] == nil })
}

func (g *Machine) setBackOffs(sc *scope, backOffs []uint64) {
	g.EditScope(sc)
	g.CountBackOffs(sc, -1)
	sc.Rests = backOffs
	g.CountBackOffs(sc, 1)
}

func (g *Machine) endBackOff(s *session, sc *scope) {
	g.setBackOffs(sc, slices.DeleteFunc(slices.Clone(sc.Rests), func(id uint64) bool { return id == s.Id }))
}

// endBackOffs removes the back-offs of a session that ends, so that they stop counting against the limit.
func (g *Machine) endBackOffs(s *session) {
	for _, id := range core.SortedKeys(s.BackOffs) {
		g.endBackOff(s, s.BackOffs[id])
	}
}

// markReady ends a session's back-offs from scopes, and opens those that are vacant. If the session was preparing for one
// of the scopes, that preparation is finished.
func (g *Machine) markReady(s *session, scopes []string) {
	for _, id := range scopes {
		sc := g.Scopes[id]
		if sc != nil && sc.Ask.GetPreparing() == s.Id {
			g.finishPrepare(sc, s)
		}
		if sc == nil || !sc.IsBackingOff(s) {
			continue
		}
		g.endBackOff(s, sc)
		if sc.LeaderSession == nil {
			g.toFill = append(g.toFill, sc)
		}
	}
}
