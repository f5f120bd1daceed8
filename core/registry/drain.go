package registry

import (
	"cmp"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// cordon keeps a member from being elected, or lifts the cordon. With a drain, the member is also
// asked to hand over each scope it leads as soon as somebody else can lead it, until the cordon is
// lifted. Lifting the cordon also withdraws the drain's pending requests, so that the member keeps
// what it still leads.
func (g *Registry) cordon(c *logpb.Cordon) *core.Error {
	if c.Process != "" || c.Label != "" {
		return g.cordonGroup(c)
	}
	if !c.Cordoned {
		g.uncordon(c.MemberId)
		return nil
	}
	if len(g.state.Cordoned) >= core.MaxSessions && !g.state.Cordoned[c.MemberId] {
		return core.OverLimit("cordoned", "too many cordoned members; lift a cordon")
	}
	changed := !g.state.Cordoned[c.MemberId] || c.Drain && !g.state.Draining[c.MemberId]
	g.state.Cordoned[c.MemberId] = true
	g.updateBarred(c.MemberId)
	if changed {
		g.recordMember(core.EventMemberCordoned, c.MemberId, cordonReason(c), "")
	}
	if c.Drain {
		g.state.Draining[c.MemberId] = true
		if c.WithinNs != nil {
			g.state.DrainWithinNs[c.MemberId] = *c.WithinNs
		}
		g.startDrain(g.sessionsIn(c), c.WithinNs)
	}
	return nil
}

func cordonReason(c *logpb.Cordon) string {
	if c.Drain {
		return core.AskDrain
	}
	return core.ReasonCordon
}

// startDrain asks sessions that a drain now applies to for their first scopes.
func (g *Registry) startDrain(sessions []*session, within *int64) {
	before := len(g.asked)
	for _, s := range sessions {
		if within != nil {
			g.hurry(s, within)
		}
		if len(g.asked)-before < core.MaxLeads || !g.follows(boundedDrainEntries) { // else the entry is large enough, and the registrar goes on
			g.drainNext(s, "")
		}
	}
}

// hurry gives the time of a drain to what a session was asked for already. A request of another kind
// stays its requester's, and keeps its own time if that ends sooner.
func (g *Registry) hurry(s *session, within *int64) {
	for _, id := range core.SortedKeysWhere(s.leads, func(sc *scope) bool { return sc.Ask != nil }) {
		sc := s.leads[id]
		g.hurryPrepare(sc, g.waitsToPrepare(s))
		if sc.Ask.Reason == core.AskDrain {
			g.askLeader(sc, core.AskDrain, successorIn(sc.Ask), within)
			continue
		}
		ask := proto.CloneOf(sc.Ask)
		left := ask.UntilNs - g.entry.WallNs
		if ask.Preparing != 0 { // the leader's time has not begun
			left = ask.GetWithinNs()
		}
		if ask.Final || ask.WithinNs != nil && left <= *within {
			continue
		}
		if ask.WithinNs = within; *within == 0 {
			ask.Preparing = 0
		}
		if ask.Preparing == 0 {
			allow(ask, g.entry.WallNs)
		}
		if g.askFits(sc, ask) {
			g.replaceAsk(sc, ask)
			g.record(core.EventDrainRequested, sc, s, ask.Reason)
		}
	}
}

// drainSlice is how many scopes a drain asks one session for at a time: as many as one resignation
// can give up. The member keeps leading the others until it is asked for them.
const drainSlice = core.MaxResigns

// drainsAtOnce reports whether a session's drain has a time limit. Such a drain asks for all scopes at
// once, because every further slice would get the full time again.
func (g *Registry) drainsAtOnce(s *session) bool {
	_, bounded := g.drainWithin(s)
	return bounded && g.follows(timedDrainsAskAtOnce)
}

// drainLimit is how many scopes a drain asks a session for at a time.
func (g *Registry) drainLimit(s *session) int {
	if g.drainsAtOnce(s) {
		return core.MaxLeads
	}
	return drainSlice
}

// drainNext asks a draining session for the next scopes that somebody else can lead, in order of
// their ids, starting after the id `after`. The registrar asks for the remaining ones
// (PlanDrains).
func (g *Registry) drainNext(s *session, after string) {
	limit := g.drainLimit(s)
	if len(s.drained) >= limit {
		return
	}
	// A successor that could not prepare is asked again early only by an operator.
	retries := g.command.GetCordon() != nil
	for _, id := range core.SortedKeysWhere(s.leads, func(sc *scope) bool { return sc.Ask == nil && sc.Spec.Id > after }) {
		if len(s.drained) >= limit || g.drainWaits(s.leads[id], g.entry.WallNs, g.heirsBallot) {
			return
		}
		if sc := s.leads[id]; (retries || !sc.awaitsRetry(g.entry.WallNs)) && g.canMove(sc) && !g.askLeader(sc, core.AskDrain, successor{}, nil) {
			return // the registrar asks again
		}
	}
}

// drainExamined returns the id up to which a draining session's scopes have been examined, once it
// has given up `resigned`. drainNext continues after it.
func (s *session) drainExamined(resigned string) string {
	for _, id := range core.SortedKeys(s.drained) {
		resigned = max(resigned, id)
	}
	return resigned
}

// setAsk changes what the leader of sc is asked for. Call edit before.
func (g *Registry) setAsk(sc *scope, ask *logpb.Ask) {
	g.askBytes -= proto.Size(sc.Ask)
	if sc.Ask.GetFinal() {
		sc.leader.insisted--
	}
	if s := g.sessions[core.SessionID(sc.Ask.GetPreparing())]; s != nil {
		delete(s.preparing, sc.Spec.Id)
	}
	if s := g.sessions[core.SessionID(sc.receiver())]; s != nil && g.limits(s, sc) && len(g.vacant.byID) > 0 {
		g.outcome.Unfilled = true // it may have room again
	}
	g.countIncoming(sc, -1)
	sc.Ask = ask
	g.trackAsk(sc)
}

// trackAsk updates the indexes of what leaders are asked for, after sc.Ask was set.
func (g *Registry) trackAsk(sc *scope) {
	g.askBytes += proto.Size(sc.Ask)
	g.countIncoming(sc, 1)
	if sc.Ask != nil {
		g.asked[sc.Spec.Id] = sc
	} else {
		delete(g.asked, sc.Spec.Id)
	}
	if sc.Ask.GetFinal() {
		sc.leader.insisted++
	}
	if s := g.sessions[core.SessionID(sc.Ask.GetPreparing())]; s != nil {
		s.preparing[sc.Spec.Id] = sc
	}
	if sc.Ask.GetUntilNs() != 0 && !sc.Ask.Final {
		g.timed[sc.Spec.Id] = sc
	} else {
		delete(g.timed, sc.Spec.Id)
	}
	if sc.Ask != nil && sc.Ask.Reason == core.AskDrain {
		sc.leader.drained[sc.Spec.Id] = sc
	} else {
		delete(sc.leader.drained, sc.Spec.Id)
	}
}

// HandOvers describes the n scopes whose leaders were asked first to hand them over.
func (g *Registry) HandOvers(n int) (first []ScopeStatus) {
	asked := make([]*scope, 0, len(g.asked))
	for _, id := range core.SortedKeys(g.asked) {
		asked = append(asked, g.asked[id])
	}
	slices.SortStableFunc(asked, func(a, b *scope) int { return cmp.Compare(a.Ask.SinceNs, b.Ask.SinceNs) })
	for _, sc := range asked[:min(n, len(asked))] {
		first = append(first, sc.status())
	}
	return first
}

// Asked counts the scopes that their leaders are asked to hand over.
func (g *Registry) Asked() int { return len(g.asked) }

func (g *Registry) uncordon(member string) {
	had := g.state.Cordoned[member]
	delete(g.state.Cordoned, member)
	g.updateBarred(member)
	if had {
		g.recordMember(core.EventMemberUncordoned, member, core.ReasonUncordon, "")
		g.endDrain(member)
	}
	g.fillVacancies()
}

// endDrain ends a member's drain and withdraws the pending requests that can still be cancelled.
func (g *Registry) endDrain(member string) {
	delete(g.state.Draining, member)
	delete(g.state.DrainWithinNs, member)
	for _, id := range g.members[member] {
		g.withdrawDrain(g.sessions[id])
	}
}

// withdrawDrain withdraws a session's requests that can still be cancelled, unless another drain applies to it.
func (g *Registry) withdrawDrain(s *session) {
	if g.draining(s) {
		return
	}
	for _, name := range core.SortedKeysWhere(s.drained, func(sc *scope) bool { return !sc.Ask.Final && !g.leaderIsExiting(sc) }) {
		g.withdrawAsk(s.drained[name])
	}
}

// noHeir reports whether x is passed over when the leader hands over to no named successor. A scope goes to another
// member, unless the leader is shutting down, or is cordoned without its siblings.
func (s *scope) noHeir(x *session) bool {
	return x == s.leader || !s.leader.barred && !s.Leaving && s.leader.sameMember(x)
}

// canMove reports whether a successor that is heard can lead the scope now.
func (g *Registry) canMove(sc *scope) bool { return g.canMoveExcept(sc, sc.noHeir) }

func (g *Registry) canMoveExcept(sc *scope, except exclusion) bool {
	return g.waitsForLease(sc, "") || !g.state.Forming && g.canBeLed(sc, func(s *session) bool { return except(s) || s.Noted })
}

// Draining lists the members that are being drained, sorted.
func (g *Registry) Draining() []string { return core.SortedKeys(g.state.Draining) }

// PlanDrains returns moves of scopes that draining members lead and have not been asked to hand
// over, although somebody else can lead them now. They name no successor: the election rule finds
// it. from and next are as in PlanMoves.
func (g *Registry) PlanDrains(from int) (moves []*logpb.Transfer, next int) {
	return g.PlanDrainsAt(from, math.MaxInt64)
}

// PlanDrainsAt is like [Registry.PlanDrains], but skips the scopes for which no successor could
// prepare shortly before wallNs, a time in Unix nanoseconds.
func (g *Registry) PlanDrainsAt(from int, wallNs int64) (moves []*logpb.Transfer, next int) {
	undrained, next := g.examine(from, planWindow, func(sc *scope) bool {
		return movable(sc) && g.draining(sc.leader) && !sc.awaitsRetry(wallNs) && g.canMove(sc)
	})
	room, heirs := map[*session]int{}, g.forecast(wallNs).ballot()
	for _, sc := range undrained {
		// A lease is not renewed while a request is final, so the next ones wait until all are answered.
		if s := sc.leader; s.insisted == 0 && len(s.drained)+room[s] < g.drainLimit(s) && !g.drainWaits(sc, wallNs, func() *ballot { return &heirs }) {
			room[s]++
			moves = append(moves, &logpb.Transfer{Scope: sc.Spec.Id, Fence: sc.Fence, Reason: core.AskDrain})
		}
	}
	return moves, next
}

// DrainRecord returns the record of the latest request to drain a member, nil if it is no longer
// kept.
func (g *Registry) DrainRecord(member string) *core.Record {
	for _, r := range slices.Backward(g.history.Records()) {
		if core.EventKind(r.Kind) == core.EventMemberCordoned && r.MemberId == member && r.Reason == core.AskDrain && r.Subject == "" {
			return r
		}
	}
	return nil
}
