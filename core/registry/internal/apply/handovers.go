package apply

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// A handover request, stored as a scope's Ask, tells the leader to release the scope. This file makes, amends and withdraws
// such requests, and sets the holds that follow them.

// ExitsOnHandoverLabel is documented at registry.ExitsOnHandoverLabel.
const ExitsOnHandoverLabel = "exits-on-handover"

// transfer asks the leader of a scope to hand it over.
func (g *Machine) transfer(c *logpb.Transfer, result *core.Result) *core.Error {
	sc := g.Scopes[c.Scope]
	if sc == nil {
		return core.Refuse(core.CodeNotFound, "scope %q is not declared", c.Scope)
	}
	switch {
	case c.WithinNs != nil && (sc.Retiring() || sc.Cordoned && sc.LeaderSession != nil): // it only bounds the pending request
		c = &logpb.Transfer{Scope: c.Scope, Fence: c.Fence, Reason: sc.Ask.GetReason(), WithinNs: c.WithinNs}
	case sc.Retiring():
		return core.Refuse(core.CodeRetiring, "scope %q is being retired", c.Scope)
	case sc.Cordoned:
		return errCordoned(c.Scope)
	}
	if c.Fence != 0 && sc.Fence != c.Fence {
		return core.Refuse(core.CodeConflict, "scope %q is led under fence %d, not %d", c.Scope, sc.Fence, c.Fence)
	}
	if c.ToMember != "" && !g.HasCandidate(c.ToMember, sc) && !g.mayReceiveLease(sc, c.ToMember) {
		return core.Refuse(core.CodeConflict, g.refusalText("member %q does not campaign for scope %q, is cordoned, is backing off, leads too many scopes, or has no live session"), c.ToMember, c.Scope)
	}
	result.Fence = sc.Fence
	if sc.Orphaned() {
		return core.Refuse(core.CodeConflict, "the leader of shard %q has expired, and its election is queued; retry when it has a new leader", c.Scope)
	}
	if sc.LeaderSession == nil {
		return core.Refuse(core.CodeConflict, g.refusalText("scope %q has no leader to ask; one is elected as soon as a member campaigns for it"), c.Scope)
	}
	to, err := g.successorOf(c, sc)
	if err != nil {
		return err
	}
	if sc.LeaderSession.MemberId == to.Member && (to.Session == 0 || g.NamedSuccessor(to, sc) == sc.LeaderSession || c.ToProcess != "" && to.Session == sc.Leader) {
		return g.transferToLeader(sc, c.Reason)
	}
	if c.Reason == core.AskDrain && (!g.IsDraining(sc.LeaderSession) || sc.Ask != nil) {
		// While the command was in flight, the cordon was lifted or another handover was requested.
		return core.Refuse(core.CodeConflict, g.refusalText("the leader of scope %q is not being drained, or a handover is already pending"), c.Scope)
	}
	if c.Reason == core.AskDrain && (g.DrainWaits(sc, g.Entry.WallNs, g.successorBallot) || g.Follows(rule.ShardCapacities) && sc.IsShard() && !g.CanMove(sc)) {
		return core.Refuse(core.CodeConflict, "no successor has room for shard %q now; the drain asks for it later", c.Scope)
	}
	if c.Reason == core.AskRebalance && sc.Ask != nil && sc.Ask.Reason != core.AskRebalance {
		return core.Refuse(core.CodeConflict, g.refusalText("another handover of scope %q was requested after this move was planned"), c.Scope)
	}
	if c.Reason == core.AskRebalance && g.mustNotDisturb(sc) {
		return core.Refuse(core.CodeConflict, "the leader of scope %q began to run a job after this move was planned", c.Scope)
	}
	if c.Reason == core.AskRebalance && g.Policy().KeepsLoading(sc) && !g.MayBeSurplus(sc) {
		return core.Refuse(core.CodeConflict, "shard %q is being opened; rebalance again when it is open", c.Scope)
	}
	if g.ExceedsFirstStep(c, sc) {
		return core.Refuse(core.CodeConflict, "the successor for shard %q was given other shards after this move was planned", c.Scope)
	}
	if c.Reason == core.AskRebalance && g.ReservedByAssignment(sc) {
		return core.Refuse(core.CodeConflict, "scope %q is assigned by a coordinator, so it is not rebalanced", c.Scope)
	}
	if !g.requestHandover(sc, c.Reason, to, c.WithinNs) {
		return g.tooManyHandovers()
	}
	if c.Reason == core.AskDrain && g.DrainsAtOnce(sc.LeaderSession) && len(sc.LeaderSession.DrainHandovers) == 1 {
		g.drainNext(sc.LeaderSession, "") // the registrar requests only a few at a time
	}
	return nil
}

// transferToLeader handles a transfer to the session that leads the scope. The operator wants the scope
// to stay there, so a pending handover is cancelled.
func (g *Machine) transferToLeader(sc *scope, reason string) *core.Error {
	if !g.Follows(rule.TransferToLeaderCancels) || reason != core.AskTransfer {
		return nil
	}
	if sc.Ask != nil {
		if err := g.cancelTransfer(&logpb.CancelTransfer{Scope: sc.Spec.Id}); err != nil {
			return err
		}
	}
	g.extendHold(sc, &logpb.Hold{RebalanceAfter: tables.HoldPinned})
	return nil
}

func (g *Machine) tooManyHandovers() *core.Error {
	return core.OverLimit("handOvers", "%s", g.refusalText("too many handovers are pending; wait until some have finished"))
}

func (g *Machine) cancelTransfer(c *logpb.CancelTransfer) *core.Error {
	sc := g.Scopes[c.Scope]
	if sc == nil {
		return core.Refuse(core.CodeNotFound, "scope %q is not declared", c.Scope)
	}
	if sc.Retiring() {
		return core.Refuse(core.CodeRetiring, g.refusalText("scope %q is being retired, which cannot be cancelled"), c.Scope)
	}
	if sc.Cordoned {
		return errCordoned(c.Scope)
	}
	if sc.Ask == nil {
		return core.Refuse(core.CodeConflict, g.refusalText("no handover of scope %q is pending"), c.Scope)
	}
	if sc.Ask.Final {
		return core.Refuse(core.CodeConflict, g.refusalText("the leader of scope %q was told to release it at once, which cannot be cancelled"), c.Scope)
	}
	if member := sc.LeaderSession.MemberId; g.Follows(rule.CancelOnlyIfLeaderStays) && g.State.Draining[member] {
		return core.Refuse(core.CodeConflict, "member %q is being drained, so scope %q would move anyway; uncordon the member first", member, c.Scope)
	}
	if g.Follows(rule.CancelOnlyIfLeaderStays) && g.IsDraining(sc.LeaderSession) {
		return core.Refuse(core.CodeConflict,
			"%q is being drained, so the scope would move anyway; uncordon it first", g.CordonedBy(sc.LeaderSession))
	}
	if g.leaderIsExiting(sc) {
		return core.Refuse(core.CodeConflict, "the leader of scope %q is already stopping and will not campaign again, so the handover cannot be cancelled; start it again, then transfer the scope back", c.Scope)
	}
	g.withdrawHandover(sc)
	g.extendHold(sc, &logpb.Hold{RebalanceAfter: g.holdUntil(SettleTime)})
	return nil
}

// leaderIsExiting reports whether the leader is shutting down, or was told of the pending handover and exits because of it.
func (g *Machine) leaderIsExiting(sc *scope) bool {
	return sc.Leaving || g.Follows(rule.CancelOnlyIfLeaderStays) && sc.Ask.Preparing == 0 && sc.LeaderSession.Labels[ExitsOnHandoverLabel] == "true"
}

// requestHandover asks the leader to release the scope within a time limit; for nil see newHandover. It never replaces a
// request to retire the scope, and a final request stays final. ok is false if too many handovers are pending.
func (g *Machine) requestHandover(sc *scope, reason string, to election.Successor, within *int64) (ok bool) {
	if sc.Ask != nil && g.Follows(rule.AmendedHandovers) {
		return g.amendHandover(sc, reason, to, within)
	}
	same := sc.Ask != nil && sc.Ask.Reason == reason && (to.Member == "" || sc.Ask.ToMember == to.Member)
	if same && within == nil || sc.Retiring() && reason != core.AskRetire {
		return true
	}
	handover := g.newHandover(sc, reason, to, within)
	if sc.Ask != nil {
		handover.SinceNs, handover.Final = sc.Ask.SinceNs, handover.Final || sc.Ask.Final
	}
	if sc.Ask == nil || sc.Ask.Preparing != 0 {
		g.beginPrepare(sc, handover)
	}
	return g.recordHandover(sc, handover)
}

// recordHandover stores and records a handover request. ok is false if too many handovers are pending.
func (g *Machine) recordHandover(sc *scope, handover *logpb.Ask) (ok bool) {
	if !g.handoverFits(sc, handover) {
		return false
	}
	reason := handover.Reason
	g.replaceHandover(sc, handover)
	g.record(core.EventDrainRequested, sc, sc.LeaderSession, reason)
	return true
}

// replaceHandover sets a scope's handover request, and updates the views of its leader and of a preparing successor.
func (g *Machine) replaceHandover(sc *scope, handover *logpb.Ask) {
	g.EditScope(sc)
	g.setHandover(sc, handover)
	g.markViewChanged(sc.LeaderSession, sc)
}

// newHandover returns a request to the leader of sc. If within is nil, the time limit of the leader's drain applies.
func (g *Machine) newHandover(sc *scope, reason string, to election.Successor, within *int64) *logpb.Ask {
	if ns, bounded := g.DrainWithin(sc.LeaderSession); bounded && within == nil {
		within = &ns
	}
	handover := &logpb.Ask{Reason: reason, ToMember: to.Member, ToSession: to.Session, CorrelationId: g.Command.CorrelationId, Actor: g.Command.Actor, Why: g.Command.Why, SinceNs: g.Entry.WallNs, WithinNs: within}
	handover.Named = g.Follows(rule.NamedSuccessors) && reason == core.AskTransfer && to.Member != ""
	startDeadline(handover, g.Entry.WallNs)
	return handover
}

// startDeadline starts the leader's time limit at wallNs.
func startDeadline(handover *logpb.Ask, wallNs int64) {
	if handover.UntilNs = 0; handover.WithinNs != nil {
		handover.UntilNs, handover.Final = wallNs+*handover.WithinNs, *handover.WithinNs == 0
	}
}

// enforceDeadlines makes overdue requests final, and replaces successors that take too long to prepare.
func (g *Machine) enforceDeadlines(c *logpb.Insist) {
	command := g.Command
	for _, l := range c.Leaderships {
		sc := g.TimedHandovers[l.Scope]
		if sc == nil || sc.Fence != l.Fence || sc.Ask.UntilNs > g.Entry.WallNs { // that was about an earlier request
			continue
		}
		if sc.Ask.Preparing != 0 {
			g.failPrepare(sc)
			continue
		}
		handover := proto.CloneOf(sc.Ask)
		handover.Final = true
		g.replaceHandover(sc, handover)
		g.Command = onBehalfOf(handover, &logpb.Command{CorrelationId: handover.CorrelationId})
		g.record(core.EventDrainRequested, sc, sc.LeaderSession, handover.Reason)
		g.Command = command
	}
}

// onBehalfOf returns the command to record when a leader completes a handover: the audit trail
// names the requester instead of the leader.
func onBehalfOf(a *logpb.Ask, c *logpb.Command) *logpb.Command {
	return &logpb.Command{CorrelationId: c.CorrelationId, Actor: a.Actor, Why: a.Why}
}

// withdrawHandover withdraws a handover request that is not final.
func (g *Machine) withdrawHandover(sc *scope) {
	if sc.Ask.Preparing == 0 { // the leader has been told, and may already be stopping
		g.extendHold(sc, &logpb.Hold{ReelectBefore: g.holdUntil(reelectTime)})
	}
	g.markViewChanged(sc.LeaderSession, sc)
	g.record(core.EventDrainCancelled, sc, sc.LeaderSession, sc.Ask.Reason)
	g.setHandover(sc, nil)
}

// successorOf returns the successor that a transfer names.
func (g *Machine) successorOf(c *logpb.Transfer, sc *scope) (election.Successor, *core.Error) {
	if c.ToProcess == "" {
		return election.Successor{Member: c.ToMember, Session: c.ToSession}, nil
	}
	if l := sc.LeaderSession; l.MemberId == c.ToMember && l.Name == c.ToProcess && !l.Barred {
		return election.Successor{Member: l.MemberId, Session: l.Id}, nil
	}
	s := g.BestOf(c.ToMember, sc, func(s *session) bool { return s.Name != c.ToProcess || s.Noted }).Session
	if s == nil {
		return election.Successor{}, core.Refuse(core.CodeConflict,
			"process %q has no responsive session, does not campaign for the scope, is cordoned, is backing off, or leads too many scopes",
			core.ProcessID(c.ToMember, c.ToProcess))
	}
	return election.Successor{Member: s.MemberId, Session: s.Id}, nil
}

// amendHandover merges a new request into the pending request for a scope. The earlier deadline wins, and
// the successor stays unless the new request names another. A request that adds nothing leaves no
// record. ok is false if too many handovers are pending.
func (g *Machine) amendHandover(sc *scope, reason string, to election.Successor, within *int64) (ok bool) {
	if sc.Retiring() && reason != core.AskRetire {
		return true
	}
	fresh, handover := g.newHandover(sc, reason, to, within), proto.CloneOf(sc.Ask)
	handover.Reason, handover.Named = reason, handover.Named || fresh.Named
	redirected := reason == core.AskRetire || reason == core.AskCordon || to.Member != "" && (to.Member != handover.ToMember || to.Session != 0 && to.Session != handover.ToSession)
	if redirected {
		handover.ToMember, handover.ToSession, handover.Named, handover.Late = to.Member, to.Session, fresh.Named, nil
	}
	tightenDeadline(handover, fresh.WithinNs, g.Entry.WallNs)
	if redirected && handover.Preparing != 0 {
		handover.Preparing = 0
		startDeadline(handover, g.Entry.WallNs)
		g.beginPrepare(sc, handover)
	}
	if proto.Equal(handover, sc.Ask) {
		return true
	}
	handover.CorrelationId, handover.Actor, handover.Why = fresh.CorrelationId, fresh.Actor, fresh.Why
	return g.recordHandover(sc, handover)
}

// tightenDeadline gives the leader a time limit from wallNs on, unless its deadline is already earlier.
func tightenDeadline(handover *logpb.Ask, within *int64, wallNs int64) {
	switch {
	case within == nil || handover.Final:
	case handover.Preparing != 0 && *within != 0: // the leader's time limit has not started
		if handover.WithinNs == nil || *within < *handover.WithinNs {
			handover.WithinNs = within
		}
	case *within == 0 || handover.UntilNs == 0 || wallNs+*within < handover.UntilNs:
		handover.WithinNs, handover.Preparing = within, 0
		startDeadline(handover, wallNs)
	}
}

// setHandover sets or clears the handover request of sc, and updates the indexes. Call EditScope first.
func (g *Machine) setHandover(sc *scope, handover *logpb.Ask) {
	g.HandoverBytes -= proto.Size(sc.Ask)
	if sc.Ask.GetFinal() {
		sc.LeaderSession.FinalHandovers--
	}
	if s := g.Sessions[core.SessionID(sc.Ask.GetPreparing())]; s != nil {
		delete(s.Preparing, sc.Spec.Id)
	}
	if s := g.Sessions[core.SessionID(sc.ReceiverID())]; s != nil && g.CapacityApplies(s, sc) && len(g.Vacant.ByID) > 0 {
		g.outcome.Unfilled = true // it may have room again
	}
	g.CountIncoming(sc, -1)
	sc.Ask = handover
	g.IndexHandover(sc)
}

// handoverFits reports whether there is room to make handover the pending request for a scope.
func (g *Machine) handoverFits(sc *scope, handover *logpb.Ask) bool {
	total := g.HandoverBytes + proto.Size(handover)
	if g.Follows(rule.AmendedHandovers) && sc.Ask != nil {
		return total-proto.Size(sc.Ask) <= core.MaxAskBytes
	}
	return total <= g.BulkHandoverBytes() || total <= core.MaxAskBytes && (handover.Final || handover.Reason == core.AskTransfer || handover.Reason == core.AskCordon)
}

const (
	// SettleTime is how long automatic rebalancing leaves a scope alone after an operator moved it
	// without naming a successor, or cancelled its move.
	SettleTime = 10 * time.Minute
	// retryTime is how long drains and rebalancing wait after no successor could prepare.
	retryTime = 30 * time.Second
	// reelectTime is how long a leader may take to finish stopping after its handover was cancelled.
	reelectTime = time.Hour
)

// holdUntil returns the end of a hold that begins with the current entry.
func (g *Machine) holdUntil(d time.Duration) uint64 {
	return tables.UnixSeconds(g.Entry.WallNs) + uint64(d/time.Second)
}

// extendHold extends the hold of a led scope by the times that are set in h.
func (g *Machine) extendHold(sc *scope, h *logpb.Hold) {
	if !g.Follows(rule.ScopeHolds) {
		return
	}
	g.EditScope(sc)
	sc.Hold = &logpb.Hold{
		RebalanceAfter: max(h.RebalanceAfter, sc.Hold.GetRebalanceAfter()),
		RetryAfter:     max(h.RetryAfter, sc.Hold.GetRetryAfter()),
		ReelectBefore:  max(h.ReelectBefore, sc.Hold.GetReelectBefore()),
	}
}

// holdAfterHandover sets the hold of a scope that has just been released and has a leader again. handover and before are
// the request and the hold of the former leadership.
func (g *Machine) holdAfterHandover(sc *scope, former *session, handover *logpb.Ask, before *logpb.Hold) {
	switch {
	case handover.GetNamed() && handover.ToMember == sc.LeaderSession.MemberId:
		g.extendHold(sc, &logpb.Hold{RebalanceAfter: tables.HoldPinned})
	case handover.GetReason() == core.AskTransfer:
		g.extendHold(sc, &logpb.Hold{RebalanceAfter: g.holdUntil(SettleTime)})
	case sc.LeaderSession == former && before != nil:
		kept := proto.CloneOf(before)
		kept.ReelectBefore = 0
		g.extendHold(sc, kept)
	}
}
