package apply

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// resign ends the leaderships that a session has released, and elects successors in the same entry. It also completes a
// handover, even if the request was withdrawn meanwhile. Scopes that the session no longer leads are skipped.
func (g *Machine) resign(c *logpb.Resign, result *core.Result) *core.Error {
	command, led := g.Command, false
	g.setFailedFences(c.Failed)
	defer g.setFailedFences(nil)
	g.markOpened(c)
	if s := g.Sessions[core.SessionID(c.Session)]; s != nil && len(c.Rests)+len(c.Ready) > 0 {
		g.beginBackOffs(s, c.Rests)
		g.markReady(s, c.Ready)
		g.fillVacancies()
	}
	ballot := g.NewBallot() // only the session loses scopes, and it is not elected for those by the ballot
	ballot.AfterResignation = true
	var drained *logpb.Ask
	var last string
	for _, l := range c.GivenUp {
		sc := g.Scopes[l.Scope]
		if sc == nil || sc.LeaderSession == nil || sc.Orphaned() || sc.LeaderSession.ID() != core.SessionID(c.Session) || sc.Fence != l.Fence {
			continue
		}
		g.Command, led, ballot.OnRequest = command, true, sc.Ask != nil
		if continuesDrain(sc.Ask) {
			drained, last = sc.Ask, max(last, l.Scope)
		}
		g.resignScope(sc, &ballot, c.Lapsed)
		if sc.LeaderSession != nil {
			result.Fence = sc.Fence
		}
	}
	g.examined += ballot.Examined
	if s := g.Sessions[core.SessionID(c.Session)]; drained != nil && g.Follows(rule.ShardsInSteps) {
		g.Command = onBehalfOf(drained, command)
		g.continueDrain(s, last)
	}
	if !led && len(c.GivenUp) > 0 {
		return core.Refuse(core.CodeNotLeader, "session %d does not lead scope %q under fence %d", c.Session, c.GivenUp[0].Scope, c.GivenUp[0].Fence)
	}
	return nil
}

// resignScope ends one leadership that its leader has released.
func (g *Machine) resignScope(sc *scope, ballot *election.Ballot, lapsed bool) {
	leader, handover, hold, reason := sc.LeaderSession, sc.Ask, sc.Hold, core.ReasonResigned
	if handover != nil {
		reason = handover.Reason
	}
	if handover != nil && !lapsed {
		g.Command = onBehalfOf(handover, g.Command)
	}
	if ballot.Displaced = nil; reason == core.AskTransfer {
		ballot.Displaced = leader
	}
	g.EditScope(sc)
	if lapsed {
		g.vacateLapsed(sc, ballot)
	} else {
		g.stepDown(sc, reason, ballot)
	}
	switch {
	case handover != nil && handover.Reason == core.AskRetire:
		g.retireScope(sc)
	case handover != nil && sc.Spec.Placement != nil && g.EntersUnstableZone(sc, handover, leader, g.NamedSuccessor(election.SuccessorIn(handover), sc)):
		g.keepInZone(sc, leader, ballot)
	case handover != nil && handover.ToMember != "" && g.electNamed(sc, handover):
	case g.reelectsFormerLeader(leader, sc, handover, hold, ballot):
		basis := core.BasisResponsive
		if handover == nil {
			basis = core.BasisCancelled
		}
		g.elect(sc, election.Choice{Winner: leader, Basis: basis})
	default:
		g.fillVacanciesWith(ballot)
	}
	if sc.LeaderSession != nil {
		g.holdAfterHandover(sc, leader, handover, hold)
	}
	if sc.LeaderSession != nil && handover != nil || sc.Cordoned && g.IsPooled(sc) {
		sc.ResignedBy = 0 // it resigned on request, so it may be elected again
	}
	if continuesDrain(handover) && !g.Follows(rule.ShardsInSteps) { // with small steps, that would sort the scopes again for each of them
		g.continueDrain(leader, sc.Spec.Id)
	}
}

// stepDown vacates a scope that its leader released under a valid lease. Call EditScope first.
func (g *Machine) stepDown(sc *scope, reason string, ballot *election.Ballot) {
	leader := sc.LeaderSession
	failed := g.countFailedOpen(sc)
	if failed && !g.workFailed(sc) { // otherwise vacate counts it
		g.countFailedAttempt(sc)
	}
	sc.ResignedBy = leader.Id
	sc.Returned = false
	g.vacate(sc, core.EventSteppedDown, reason)
	if failed {
		g.reportPolicy().loadFailed(ballot, leader, sc)
	}
}

// reelectsFormerLeader reports whether the session that has just resigned a scope is re-elected, although the
// election rule ranks it last. That happens if its handover was cancelled, or if the scope would
// otherwise go to an unresponsive session.
func (g *Machine) reelectsFormerLeader(former *session, sc *scope, handover *logpb.Ask, hold *logpb.Hold, ballot *election.Ballot) bool {
	cancelled := handover == nil && tables.UnixSeconds(g.Entry.WallNs) < hold.GetReelectBefore()
	if !g.Follows(rule.LeaderReelected) || g.State.Forming || former.Noted || handover == nil && !cancelled {
		return false
	}
	if _, may := g.CandidateFor(former, sc); !may {
		return false
	}
	if cancelled {
		return true
	}
	best := ballot.Best(sc, g.Policy().SkippedBy(ballot, sc)).Session
	return best != nil && best.Noted
}

// keepInZone elects the former leader of a scope again, or else the best candidate, because its successor is not stable.
func (g *Machine) keepInZone(sc *scope, former *session, ballot *election.Ballot) {
	if _, may := g.CandidateFor(former, sc); !may || former.Noted || g.State.Forming {
		g.fillVacanciesWith(ballot)
		return
	}
	g.elect(sc, election.Choice{Winner: former, Basis: core.BasisStable})
}

// A member stops its work shortly before its lease ends, so its release can arrive while its session is still live. It marks such a
// release as lapsed. The registry then records an expiry, because the leader did not choose to leave.

// vacateLapsed vacates a scope whose leader has stopped for lack of renewals. A pooled shard returns to that session, unless it was
// being handed over, or keeps lapsing there. Any other scope is placed as after a resignation. Call EditScope first.
func (g *Machine) vacateLapsed(sc *scope, b *election.Ballot) {
	returns, failed := false, false
	if g.IsPooled(sc) {
		g.EditSession(sc.LeaderSession)
		sc.LeaderSession.LapsedNs = b.WallNs
		returns, failed = b.AfterLapse(sc)
	}
	if failed && sc.LeaderSession.Reports(sc) {
		g.countFailure(sc.LeaderSession)
	}
	sc.CountShard(-1) // the leader's counts depend on the former owner
	if returns {
		sc.ReturnsTo = sc.Leader
		g.rememberOwner(sc, core.EventExpired)
	} else {
		sc.ResignedBy = sc.Leader
		g.rememberOwner(sc, core.EventSteppedDown)
	}
	sc.CountShard(1)
	owner := sc.FormerOwner // vacate would decide by the kind of the record
	g.vacate(sc, core.EventExpired, core.ReasonLapsed)
	sc.FormerOwner = owner
	if run := g.Jobs.Get(sc.Spec.Id).GetLastRun(); run.GetFence() == sc.Fence && (run.Unstarted || run.Result == logpb.Run_RESULT_SUCCEEDED) {
		sc.Abandoned = false // no work was cut short
		g.Demand.Update(sc)
	}
}
