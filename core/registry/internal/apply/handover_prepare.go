package apply

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// A successor may want to prepare before it takes a scope over from a live leader. The leader does not see the handover
// request until the successor is ready, so preparing does not lengthen the gap. If the successor fails or times out, the
// next one is tried; if there is none, the leader stays.

// successorFor returns the session that a scope would go to, or nil if there is none.
func (g *Machine) successorFor(sc *scope, to election.Successor) (s *session) {
	if to.Member != "" {
		s = g.NamedSuccessor(to, sc)
	} else {
		s = g.Policy().ChooseSuccessor(sc, g.successorBallot)
	}
	if s == sc.LeaderSession {
		return nil
	}
	return s
}

// successorBallot returns the ballot that finds the successors in the current entry.
func (g *Machine) successorBallot() *election.Ballot {
	if g.successors == nil {
		ballot := g.ForecastHandovers(g.Entry.WallNs).NewBallot()
		g.successors = &ballot
	}
	return g.successors
}

// beginPrepare has the successor prepare, if it wants to, before the leader sees the request.
func (g *Machine) beginPrepare(sc *scope, handover *logpb.Ask) {
	if g.Preparers+g.Reporters == 0 && (g.WithCapacity == 0 || !g.Follows(rule.ShardCapacities)) || handover.Final || sc.Cordoned || handover.Reason == core.AskRetire {
		return
	}
	switch s := g.successorFor(sc, election.SuccessorIn(handover)); {
	case s == nil:
	case s.Prepares:
		g.awaitPrepare(sc, s, handover)
	case g.CapacityApplies(s, sc), g.DrainsInSteps(s, sc, handover): // reserve room for the shard, or leaders would release more shards than fit
		g.countPlannedMove(sc, s)
		handover.ToMember, handover.ToSession = s.MemberId, s.Id
	}
}

// awaitPrepare has a session prepare.
func (g *Machine) awaitPrepare(sc *scope, s *session, handover *logpb.Ask) {
	handover.Preparing, handover.UntilNs = s.Id, g.Entry.WallNs+int64(min(g.PrepareTimeout(s), g.drainPrepareLimit(sc.LeaderSession)))
	g.reportPolicy().prepareBegan(s, sc)
	g.countPlannedMove(sc, s)
}

// drainPrepareLimit returns how long a leader's drain lets any successor prepare.
func (g *Machine) drainPrepareLimit(leader *session) time.Duration {
	if ns, bounded := g.DrainWithin(leader); bounded {
		return max(core.MaxPrepare, time.Duration(ns))
	}
	return core.MaxPrepareTimeout
}

// shortenPrepare limits the remaining time of a running preparation to within.
func (g *Machine) shortenPrepare(sc *scope, within time.Duration) {
	if until := g.Entry.WallNs + int64(within); g.Follows(rule.LongPrepares) && sc.Ask.Preparing != 0 && until < sc.Ask.UntilNs {
		handover := proto.CloneOf(sc.Ask)
		handover.UntilNs = until
		g.replaceHandover(sc, handover)
	}
}

// shortenUselessPrepares leaves a session only the default time to prepare for the scopes for which it is no longer a candidate.
// Their handovers would otherwise wait for a result that nobody can use.
func (g *Machine) shortenUselessPrepares(s *session) {
	for _, id := range core.SortedKeys(s.Preparing) {
		if _, campaigns := g.CampaigningCandidate(s, s.Preparing[id]); !campaigns {
			g.shortenPrepare(s.Preparing[id], core.MaxPrepare)
		}
	}
}

// countPlannedMove counts s as the scope's leader when later successors are chosen, so that a drain spreads its scopes.
func (g *Machine) countPlannedMove(sc *scope, s *session) {
	if g.successors != nil {
		g.successors.Loads.Add(s, sc, 1)
		g.successors.CountZoneMove(sc, s)
	}
}

// finishPrepare passes the handover request to the leader now that the successor is ready, if the successor is still
// eligible.
func (g *Machine) finishPrepare(sc *scope, s *session) {
	g.reportPolicy().prepareSucceeded(s, sc)
	// From protocol 10 on, a move is judged only at its start, because the successor has finished loading by now.
	interrupts := !g.Follows(rule.SurplusLoadsMove) && sc.Ask.Reason == core.AskRebalance && g.Policy().KeepsLoading(sc)
	if _, may := g.CandidateFor(s, sc); !may || interrupts || g.EntersUnstableZone(sc, sc.Ask, sc.LeaderSession, s) {
		g.tryNextSuccessor(sc)
		return
	}
	handover := proto.CloneOf(sc.Ask)
	handover.Preparing, handover.ToMember, handover.ToSession, handover.SinceNs = 0, s.MemberId, s.Id, g.Entry.WallNs
	startDeadline(handover, g.Entry.WallNs)
	g.replaceHandover(sc, handover)
}

// failPrepare looks for another successor, after one that failed to prepare or ran out of time.
func (g *Machine) failPrepare(sc *scope) {
	g.countFailedPrepare(sc)
	if g.HandoverBytes >= core.MaxAskBytes {
		g.extendHold(sc, &logpb.Hold{RetryAfter: g.holdUntil(retryTime)})
		g.withdrawHandover(sc)
		return
	}
	handover := proto.CloneOf(sc.Ask)
	handover.Late = append(handover.Late, handover.Preparing)
	g.replaceHandover(sc, handover)
	g.tryNextSuccessor(sc)
}

// tryNextSuccessor looks for another successor, after one that could not prepare.
func (g *Machine) tryNextSuccessor(sc *scope) {
	handover := proto.CloneOf(sc.Ask)
	handover.Preparing = 0
	switch s := g.successorFor(sc, election.SuccessorIn(handover)); {
	case s == nil && handover.Reason == core.AskShutdown: // the leader stops in any case
		startDeadline(handover, g.Entry.WallNs)
	case s == nil, handover.Reason == core.AskRebalance, handover.Reason == core.AskAssign: // a move to an unplanned successor may not help
		if len(handover.Late) > 0 {
			g.extendHold(sc, &logpb.Hold{RetryAfter: g.holdUntil(retryTime)})
		}
		g.withdrawHandover(sc)
		return
	case s.Prepares:
		g.awaitPrepare(sc, s, handover)
	case len(handover.Late) > 0, g.CapacityApplies(s, sc), g.DrainsInSteps(s, sc, handover): // the election comes after the request, and would neither skip late successors nor reserve room
		g.countPlannedMove(sc, s)
		handover.ToMember, handover.ToSession = s.MemberId, s.Id
		fallthrough
	default:
		startDeadline(handover, g.Entry.WallNs)
	}
	g.replaceHandover(sc, handover)
}
