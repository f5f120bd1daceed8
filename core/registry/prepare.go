package registry

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A successor may want to prepare before it takes a scope over from a live leader. The leader is not
// told that it is asked before the successor is ready, so that preparing lengthens no gap. If the
// successor cannot, or takes longer than its timeout, the next is asked; if there is none, the leader
// stays.

// passesOver reports whether a session is no candidate for the scope now. One that was late is not made to
// rest: only its member ends a rest, and that may never have heard that it was to prepare.
func (s *scope) passesOver(x *session) bool {
	return s.cordoned || s.rests(x) || slices.Contains(s.Ask.GetLate(), x.Id)
}

// heir returns the session that a scope would go to; nil: nobody can take it over.
func (g *Registry) heir(sc *scope, to successor) (s *session) {
	if to.member != "" {
		s = g.named(to, sc)
	} else {
		s = g.policy().chooseHeir(sc)
	}
	if s == sc.leader {
		return nil
	}
	return s
}

// heirsBallot returns the ballot that finds the successors in the current entry.
func (g *Registry) heirsBallot() *ballot {
	if g.heirs == nil {
		ballot := g.forecast(g.entry.WallNs).ballot()
		g.heirs = &ballot
	}
	return g.heirs
}

// prepare has the successor prepare, if it wants to, before the leader is asked.
func (g *Registry) prepare(sc *scope, ask *logpb.Ask) {
	if g.preparers+g.reporters == 0 && (g.limited == 0 || !g.follows(shardCapacities)) || ask.Final || sc.cordoned || ask.Reason == core.AskRetire {
		return
	}
	switch s := g.heir(sc, successorIn(ask)); {
	case s == nil:
	case s.Prepares:
		g.await(sc, s, ask)
	case g.limits(s, sc), g.drainsInSteps(s, sc, ask): // the room must be kept for the shard, or more leaders would release theirs than fit
		g.plannedFor(sc, s)
		ask.ToMember, ask.ToSession = s.MemberId, s.Id
	}
}

// await has a session prepare.
func (g *Registry) await(sc *scope, s *session, ask *logpb.Ask) {
	ask.Preparing, ask.UntilNs = s.Id, g.entry.WallNs+int64(min(g.prepareTimeout(s), g.waitsToPrepare(sc.leader)))
	g.policy().prepareBegan(s, sc)
	g.plannedFor(sc, s)
}

// prepareTimeout returns how long a session may prepare for one scope.
func (g *Registry) prepareTimeout(s *session) time.Duration {
	if g.follows(longPrepares) {
		return s.statedPrepare
	}
	return core.MaxPrepare
}

// waitsToPrepare returns how long a leader's drain lets any successor prepare.
func (g *Registry) waitsToPrepare(leader *session) time.Duration {
	if ns, bounded := g.drainWithin(leader); bounded {
		return max(core.MaxPrepare, time.Duration(ns))
	}
	return core.MaxPrepareTimeout
}

// hurryPrepare leaves a running preparation at most the time within.
func (g *Registry) hurryPrepare(sc *scope, within time.Duration) {
	if until := g.entry.WallNs + int64(within); g.follows(longPrepares) && sc.Ask.Preparing != 0 && until < sc.Ask.UntilNs {
		ask := proto.CloneOf(sc.Ask)
		ask.UntilNs = until
		g.replaceAsk(sc, ask)
	}
}

// hurryFormerCandidate leaves a session only the default time to prepare for the scopes for which it is no longer a candidate.
// Their handovers would otherwise wait for a result that nobody can use.
func (g *Registry) hurryFormerCandidate(s *session) {
	for _, id := range core.SortedKeys(s.preparing) {
		if _, campaigns := g.candidacy(s, s.preparing[id]); !campaigns {
			g.hurryPrepare(s.preparing[id], core.MaxPrepare)
		}
	}
}

// plannedFor counts a session as the leader when the next successors are looked for, so that those of a
// drain are spread.
func (g *Registry) plannedFor(sc *scope, s *session) {
	if g.heirs != nil {
		g.heirs.loads.add(s, sc, 1)
		g.heirs.shift(sc, s)
	}
}

// prepared asks the leader for the scope, now that its successor is ready, if that may still be elected.
func (g *Registry) prepared(sc *scope, s *session) {
	g.policy().prepareSucceeded(s, sc)
	// From protocol 10 on, a move is judged only at its start, because the successor has done its load by now.
	interrupts := !g.follows(surplusLoadsMove) && sc.Ask.Reason == core.AskRebalance && g.policy().keepsLoading(sc)
	if _, may := g.candidateFor(s, sc); !may || interrupts || g.entersUnstableZone(sc, sc.Ask, sc.leader, s) {
		g.unprepared(sc)
		return
	}
	ask := proto.CloneOf(sc.Ask)
	ask.Preparing, ask.ToMember, ask.ToSession, ask.SinceNs = 0, s.MemberId, s.Id, g.entry.WallNs
	allow(ask, g.entry.WallNs)
	g.replaceAsk(sc, ask)
}

// late looks for another successor, after one that failed to prepare or ran out of time.
func (g *Registry) late(sc *scope) {
	g.countFailedPrepare(sc)
	if g.askBytes >= core.MaxAskBytes {
		g.hold(sc, &logpb.Hold{RetryAfter: g.after(retryTime)})
		g.withdrawAsk(sc)
		return
	}
	ask := proto.CloneOf(sc.Ask)
	ask.Late = append(ask.Late, ask.Preparing)
	g.replaceAsk(sc, ask)
	g.unprepared(sc)
}

// unprepared looks for another successor, after one that could not prepare.
func (g *Registry) unprepared(sc *scope) {
	ask := proto.CloneOf(sc.Ask)
	ask.Preparing = 0
	switch s := g.heir(sc, successorIn(ask)); {
	case s == nil && ask.Reason == core.AskShutdown: // the leader stops in any case
		allow(ask, g.entry.WallNs)
	case s == nil, ask.Reason == core.AskRebalance, ask.Reason == core.AskAssign: // a move to another than was planned may not help
		if len(ask.Late) > 0 {
			g.hold(sc, &logpb.Hold{RetryAfter: g.after(retryTime)})
		}
		g.withdrawAsk(sc)
		return
	case s.Prepares:
		g.await(sc, s, ask)
	case len(ask.Late) > 0, g.limits(s, sc), g.drainsInSteps(s, sc, ask): // the election comes after the request, and would neither pass them over nor keep the room
		g.plannedFor(sc, s)
		ask.ToMember, ask.ToSession = s.MemberId, s.Id
		fallthrough
	default:
		allow(ask, g.entry.WallNs)
	}
	g.replaceAsk(sc, ask)
}
