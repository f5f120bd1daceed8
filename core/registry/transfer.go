package registry

import (
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// ExitsOnHandoverLabel is a session label. With the value "true" it says that the process stops campaigning once it is
// asked to hand a scope over, so the handover cannot be cancelled from then on.
const ExitsOnHandoverLabel = "exits-on-handover"

// transfer asks the leader of a scope to hand it over.
func (g *Registry) transfer(c *logpb.Transfer, result *core.Result) *core.Error {
	sc := g.scopes[c.Scope]
	if sc == nil {
		return core.Refuse(core.CodeNotFound, "scope %q is not declared", c.Scope)
	}
	switch {
	case c.WithinNs != nil && (sc.retiring() || sc.cordoned && sc.leader != nil): // it only bounds the pending request
		c = &logpb.Transfer{Scope: c.Scope, Fence: c.Fence, Reason: sc.Ask.GetReason(), WithinNs: c.WithinNs}
	case sc.retiring():
		return core.Refuse(core.CodeRetiring, "scope %q is being retired", c.Scope)
	case sc.cordoned:
		return errCordoned(c.Scope)
	}
	if c.Fence != 0 && sc.Fence != c.Fence {
		return core.Refuse(core.CodeConflict, "scope %q is led under fence %d, not %d", c.Scope, sc.Fence, c.Fence)
	}
	if c.ToMember != "" && !g.hasCandidate(c.ToMember, sc) && !g.mayReceiveLease(sc, c.ToMember) {
		return core.Refuse(core.CodeConflict, g.worded("member %q does not campaign for scope %q, is cordoned, is backing off, leads too many scopes, or has no live session"), c.ToMember, c.Scope)
	}
	result.Fence = sc.Fence
	if sc.orphaned() {
		return core.Refuse(core.CodeConflict, "the leader of shard %q has expired, and its election is queued; retry when it has a new leader", c.Scope)
	}
	if sc.leader == nil {
		return core.Refuse(core.CodeConflict, g.worded("scope %q has no leader to ask; one is elected as soon as a member campaigns for it"), c.Scope)
	}
	to, err := g.successorOf(c, sc)
	if err != nil {
		return err
	}
	if sc.leader.MemberId == to.member && (to.session == 0 || g.named(to, sc) == sc.leader || c.ToProcess != "" && to.session == sc.Leader) {
		return g.transferToLeader(sc, c.Reason)
	}
	if c.Reason == core.AskDrain && (!g.draining(sc.leader) || sc.Ask != nil) {
		// While the command was on its way, the cordon was lifted or the leader was asked already.
		return core.Refuse(core.CodeConflict, g.worded("the leader of scope %q is not being drained, or a handover is already pending"), c.Scope)
	}
	if c.Reason == core.AskDrain && (g.drainWaits(sc, g.entry.WallNs, g.heirsBallot) || g.follows(shardCapacities) && sc.isShard() && !g.canMove(sc)) {
		return core.Refuse(core.CodeConflict, "no successor has room for shard %q now; the drain asks for it later", c.Scope)
	}
	if c.Reason == core.AskRebalance && sc.Ask != nil && sc.Ask.Reason != core.AskRebalance {
		return core.Refuse(core.CodeConflict, g.worded("another handover of scope %q was requested after this move was planned"), c.Scope)
	}
	if c.Reason == core.AskRebalance && g.mustNotDisturb(sc) {
		return core.Refuse(core.CodeConflict, "the leader of scope %q began to run a job after this move was planned", c.Scope)
	}
	if c.Reason == core.AskRebalance && g.policy().keepsLoading(sc) && !g.mayBeSurplus(sc) {
		return core.Refuse(core.CodeConflict, "shard %q is being opened; rebalance again when it is open", c.Scope)
	}
	if g.exceedsFirstStep(c, sc) {
		return core.Refuse(core.CodeConflict, "the successor for shard %q was given other shards after this move was planned", c.Scope)
	}
	if c.Reason == core.AskRebalance && g.reserved(sc) {
		return core.Refuse(core.CodeConflict, "scope %q is assigned by a coordinator, so it is not rebalanced", c.Scope)
	}
	if !g.askLeader(sc, c.Reason, to, c.WithinNs) {
		return g.tooManyAsks()
	}
	if c.Reason == core.AskDrain && g.drainsAtOnce(sc.leader) && len(sc.leader.drained) == 1 {
		g.drainNext(sc.leader, "") // the registrar asks for only a few at a time
	}
	return nil
}

// transferToLeader handles a transfer to the session that leads the scope. The operator wants the scope
// to stay there, so a pending handover is cancelled.
func (g *Registry) transferToLeader(sc *scope, reason string) *core.Error {
	if !g.follows(transferToLeaderCancels) || reason != core.AskTransfer {
		return nil
	}
	if sc.Ask != nil {
		if err := g.cancelTransfer(&logpb.CancelTransfer{Scope: sc.Spec.Id}); err != nil {
			return err
		}
	}
	g.hold(sc, &logpb.Hold{RebalanceAfter: pinned})
	return nil
}

func (g *Registry) tooManyAsks() *core.Error {
	return core.OverLimit("handOvers", "%s", g.worded("too many handovers are pending; wait until some have finished"))
}

func (g *Registry) cancelTransfer(c *logpb.CancelTransfer) *core.Error {
	sc := g.scopes[c.Scope]
	if sc == nil {
		return core.Refuse(core.CodeNotFound, "scope %q is not declared", c.Scope)
	}
	if sc.retiring() {
		return core.Refuse(core.CodeRetiring, g.worded("scope %q is being retired, which cannot be cancelled"), c.Scope)
	}
	if sc.cordoned {
		return errCordoned(c.Scope)
	}
	if sc.Ask == nil {
		return core.Refuse(core.CodeConflict, g.worded("no handover of scope %q is pending"), c.Scope)
	}
	if sc.Ask.Final {
		return core.Refuse(core.CodeConflict, g.worded("the leader of scope %q was told to release it at once, which cannot be cancelled"), c.Scope)
	}
	if member := sc.leader.MemberId; g.follows(cancelOnlyIfLeaderStays) && g.state.Draining[member] {
		return core.Refuse(core.CodeConflict, "member %q is being drained, so scope %q would move anyway; uncordon the member first", member, c.Scope)
	}
	if g.follows(cancelOnlyIfLeaderStays) && g.draining(sc.leader) {
		return core.Refuse(core.CodeConflict,
			"%q is being drained, so the scope would move anyway; uncordon it first", g.cordonedBy(sc.leader))
	}
	if g.leaderIsExiting(sc) {
		return core.Refuse(core.CodeConflict, "the leader of scope %q is already stopping and will not campaign again, so the handover cannot be cancelled; start it again, then transfer the scope back", c.Scope)
	}
	g.withdrawAsk(sc)
	g.hold(sc, &logpb.Hold{RebalanceAfter: g.after(settleTime)})
	return nil
}

// leaderIsExiting reports whether the leader is shutting down, or was told of the pending handover and exits because of it.
func (g *Registry) leaderIsExiting(sc *scope) bool {
	return sc.Leaving || g.follows(cancelOnlyIfLeaderStays) && sc.Ask.Preparing == 0 && sc.leader.Labels[ExitsOnHandoverLabel] == "true"
}

// askLeader asks the leader to give the scope up within a time; for nil see newAsk. It never
// replaces a request to retire the scope, and a final request stays final. ok is false if too much is
// asked for already.
func (g *Registry) askLeader(sc *scope, reason string, to successor, within *int64) (ok bool) {
	if sc.Ask != nil && g.follows(amendedHandovers) {
		return g.amendAsk(sc, reason, to, within)
	}
	same := sc.Ask != nil && sc.Ask.Reason == reason && (to.member == "" || sc.Ask.ToMember == to.member)
	if same && within == nil || sc.retiring() && reason != core.AskRetire {
		return true
	}
	ask := g.newAsk(sc, reason, to, within)
	if sc.Ask != nil {
		ask.SinceNs, ask.Final = sc.Ask.SinceNs, ask.Final || sc.Ask.Final
	}
	if sc.Ask == nil || sc.Ask.Preparing != 0 {
		g.prepare(sc, ask)
	}
	return g.putAsk(sc, ask)
}

// putAsk makes and records a request to the leader. ok is false if too much is asked for already.
func (g *Registry) putAsk(sc *scope, ask *logpb.Ask) (ok bool) {
	if !g.askFits(sc, ask) {
		return false
	}
	reason := ask.Reason
	g.replaceAsk(sc, ask)
	g.record(core.EventDrainRequested, sc, sc.leader, reason)
	return true
}

// replaceAsk changes what the leader of a scope, or who prepares to follow it, is asked for.
func (g *Registry) replaceAsk(sc *scope, ask *logpb.Ask) {
	g.edit(sc)
	g.setAsk(sc, ask)
	g.markChanged(sc.leader, sc)
}

// newAsk returns a request to the leader of sc. Without a time of its own it has that of the leader's drain.
func (g *Registry) newAsk(sc *scope, reason string, to successor, within *int64) *logpb.Ask {
	if ns, bounded := g.drainWithin(sc.leader); bounded && within == nil {
		within = &ns
	}
	ask := &logpb.Ask{Reason: reason, ToMember: to.member, ToSession: to.session, CorrelationId: g.command.CorrelationId, Actor: g.command.Actor, Why: g.command.Why, SinceNs: g.entry.WallNs, WithinNs: within}
	ask.Named = g.follows(namedSuccessors) && reason == core.AskTransfer && to.member != ""
	allow(ask, g.entry.WallNs)
	return ask
}

// allow gives the leader its time from now on.
func allow(ask *logpb.Ask, wallNs int64) {
	if ask.UntilNs = 0; ask.WithinNs != nil {
		ask.UntilNs, ask.Final = wallNs+*ask.WithinNs, *ask.WithinNs == 0
	}
}

// Overdue lists at most n leaderships whose time to let go is over at a wall time, and which were not
// told so yet, or whose successors take too long to prepare.
func (g *Registry) Overdue(wallNs int64, n int) (late []*logpb.Leadership) {
	for _, id := range core.SortedKeysWhere(g.timed, func(sc *scope) bool { return sc.Ask.UntilNs <= wallNs }) {
		if len(late) < n {
			late = append(late, &logpb.Leadership{Scope: id, Fence: g.scopes[id].Fence})
		}
	}
	return late
}

// AnyTimed reports whether a leader has a time to let go that is not over.
func (g *Registry) AnyTimed() bool { return len(g.timed) > 0 }

// insist makes requests final, and has another successor prepare where one takes too long.
func (g *Registry) insist(c *logpb.Insist) {
	command := g.command
	for _, l := range c.Leaderships {
		sc := g.timed[l.Scope]
		if sc == nil || sc.Fence != l.Fence || sc.Ask.UntilNs > g.entry.WallNs { // that was about an earlier request
			continue
		}
		if sc.Ask.Preparing != 0 {
			g.late(sc)
			continue
		}
		ask := proto.CloneOf(sc.Ask)
		ask.Final = true
		g.replaceAsk(sc, ask)
		g.command = onBehalfOf(ask, &logpb.Command{CorrelationId: ask.CorrelationId})
		g.record(core.EventDrainRequested, sc, sc.leader, ask.Reason)
		g.command = command
	}
}

// resign ends the leaderships that their leader gave up, and elects successors in the same entry.
// It is also the answer to a request to hand over, even if that was withdrawn meanwhile. Scopes
// that the session does not lead any more are skipped.
func (g *Registry) resign(c *logpb.Resign, result *core.Result) *core.Error {
	command, led := g.command, false
	g.noteFailures(c.Failed)
	defer g.noteFailures(nil)
	g.markOpened(c)
	if s := g.sessions[core.SessionID(c.Session)]; s != nil && len(c.Rests)+len(c.Ready) > 0 {
		g.rest(s, c.Rests)
		g.ready(s, c.Ready)
		g.fillVacancies()
	}
	ballot := g.newBallot() // only the session loses scopes, and it is not elected for those by the ballot
	ballot.handover = true
	var drained *logpb.Ask
	var last string
	for _, l := range c.GivenUp {
		sc := g.scopes[l.Scope]
		if sc == nil || sc.leader == nil || sc.orphaned() || sc.leader.id() != core.SessionID(c.Session) || sc.Fence != l.Fence {
			continue
		}
		g.command, led, ballot.asked = command, true, sc.Ask != nil
		if continuesDrain(sc.Ask) {
			drained, last = sc.Ask, max(last, l.Scope)
		}
		g.resignScope(sc, &ballot, c.Lapsed)
		if sc.leader != nil {
			result.Fence = sc.Fence
		}
	}
	g.examined += ballot.examined
	if s := g.sessions[core.SessionID(c.Session)]; drained != nil && g.follows(shardsInSteps) {
		g.command = onBehalfOf(drained, command)
		g.continueDrain(s, last)
	}
	if !led && len(c.GivenUp) > 0 {
		return core.Refuse(core.CodeNotLeader, "session %d does not lead scope %q under fence %d", c.Session, c.GivenUp[0].Scope, c.GivenUp[0].Fence)
	}
	return nil
}

// resignScope ends one leadership that its leader gave up.
func (g *Registry) resignScope(sc *scope, ballot *ballot, lapsed bool) {
	leader, asked, hold, reason := sc.leader, sc.Ask, sc.Hold, core.ReasonResigned
	if asked != nil {
		reason = asked.Reason
	}
	if asked != nil && !lapsed {
		g.command = onBehalfOf(asked, g.command)
	}
	if ballot.displaced = nil; reason == core.AskTransfer {
		ballot.displaced = leader
	}
	g.edit(sc)
	if lapsed {
		g.vacateLapsed(sc, ballot)
	} else {
		g.stepDown(sc, reason, ballot)
	}
	switch {
	case asked != nil && asked.Reason == core.AskRetire:
		g.remove(sc)
	case asked != nil && sc.Spec.Placement != nil && g.entersUnstableZone(sc, asked, leader, g.named(successorIn(asked), sc)):
		g.keepInZone(sc, leader, ballot)
	case asked != nil && asked.ToMember != "" && g.electNamed(sc, asked):
	case g.staysWith(leader, sc, asked, hold, ballot):
		basis := core.BasisResponsive
		if asked == nil {
			basis = core.BasisCancelled
		}
		g.elect(sc, choice{winner: leader, basis: basis})
	default:
		g.fillBy(ballot)
	}
	if sc.leader != nil {
		g.holdAfterHandover(sc, leader, asked, hold)
	}
	if sc.leader != nil && asked != nil || sc.cordoned && g.pooled(sc) {
		sc.ResignedBy = 0 // it resigned on request, so it may be elected again
	}
	if continuesDrain(asked) && !g.follows(shardsInSteps) { // with small steps, that would sort the scopes again for each of them
		g.continueDrain(leader, sc.Spec.Id)
	}
}

// stepDown vacates a scope that its leader gave up under a valid lease. Call edit before.
func (g *Registry) stepDown(sc *scope, reason string, ballot *ballot) {
	leader := sc.leader
	failed := g.countFailedOpen(sc)
	if failed && !g.workFailed(sc) { // otherwise vacate counts it
		g.countFailedAttempt(sc)
	}
	sc.ResignedBy = leader.Id
	sc.Returned = false
	g.vacate(sc, core.EventSteppedDown, reason)
	if failed {
		g.policy().loadFailed(ballot, leader, sc)
	}
}

// continuesDrain reports whether the answer to a request makes a drain ask for more. A leader that has no time left is asked
// by the registrar instead, because its lease would otherwise not be renewed before the drain is over.
func continuesDrain(a *logpb.Ask) bool { return a.GetReason() == core.AskDrain && !a.Final }

func (g *Registry) continueDrain(s *session, resigned string) {
	if g.draining(s) && len(s.drained) <= drainSlice/2 && !g.drainsAtOnce(s) {
		g.drainNext(s, s.drainExamined(resigned))
	}
}

// staysWith reports whether the session that has just resigned a scope is re-elected, although the
// election rule ranks it last. That happens if its handover was cancelled, or if the scope would
// otherwise go to an unresponsive session.
func (g *Registry) staysWith(former *session, sc *scope, asked *logpb.Ask, hold *logpb.Hold, ballot *ballot) bool {
	cancelled := asked == nil && unixSeconds(g.entry.WallNs) < hold.GetReelectBefore()
	if !g.follows(leaderReelected) || g.state.Forming || former.Noted || asked == nil && !cancelled {
		return false
	}
	if _, may := g.candidateFor(former, sc); !may {
		return false
	}
	if cancelled {
		return true
	}
	best := ballot.best(sc, g.policy().skippedBy(ballot, sc)).session
	return best != nil && best.Noted
}

// Insisted lists the leaderships that a live session must release at once, sorted by scope.
func (g *Registry) Insisted(id core.SessionID) (claims []core.Claim) {
	s := g.sessions[id]
	if s == nil || s.insisted == 0 {
		return nil
	}
	for _, name := range core.SortedKeysWhere(s.leads, func(sc *scope) bool { return sc.Ask.GetFinal() }) {
		claims = append(claims, core.Claim{Scope: name, Fence: s.leads[name].Fence})
	}
	return claims
}

// onBehalfOf returns the command to record when a leader did as it was asked: the audit trail
// names the requester instead of the leader.
func onBehalfOf(a *logpb.Ask, c *logpb.Command) *logpb.Command {
	return &logpb.Command{CorrelationId: c.CorrelationId, Actor: a.Actor, Why: a.Why}
}

// withdrawAsk withdraws a request to hand the scope over that is not final.
func (g *Registry) withdrawAsk(sc *scope) {
	if sc.Ask.Preparing == 0 { // the leader has been told, and may not be able to undo its stopping
		g.hold(sc, &logpb.Hold{ReelectBefore: g.after(reelectTime)})
	}
	g.markChanged(sc.leader, sc)
	g.record(core.EventDrainCancelled, sc, sc.leader, sc.Ask.Reason)
	g.setAsk(sc, nil)
}
