package registry

import (
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A successor may want to prepare before it takes a scope over from a live leader. The leader is not
// told that it is asked before the successor is ready, so that preparing lengthens no gap. If the
// successor cannot, or takes longer than MaxPrepare, the next is asked; if there is none, the leader
// stays.

// preparer returns the session that has to prepare for a scope that is to go to a successor.
// possible is false if nobody can take it over.
func (g *Registry) preparer(sc *scope, to successor) (s *session, possible bool) {
	if to.member != "" {
		s = g.named(to, sc)
	} else if g.canMove(sc) {
		if g.heirs == nil {
			ballot := g.newBallot(g.loads())
			g.heirs = &ballot
		}
		s = g.heirs.best(sc, sc.leader.sameMember).session
	}
	if s == nil || s == sc.leader {
		return nil, false
	}
	if !s.Prepares {
		return nil, true
	}
	return s, true
}

// prepare has the successor prepare, if it wants to, before the leader is asked.
func (g *Registry) prepare(sc *scope, ask *logpb.Ask) {
	if g.preparers == 0 || ask.Final || ask.Reason == core.AskRetire {
		return
	}
	if s, _ := g.preparer(sc, successorIn(ask)); s != nil {
		g.await(s, ask)
	}
}

// await has a session prepare. It counts as the leader when the next successors are looked for, so that
// those of a drain are spread.
func (g *Registry) await(s *session, ask *logpb.Ask) {
	ask.Preparing, ask.UntilNs = s.Id, g.entry.WallNs+int64(core.MaxPrepare)
	if g.heirs != nil {
		g.heirs.loads[s]++
	}
}

// prepared asks the leader for the scope, now that its successor is ready, if that may still be elected.
func (g *Registry) prepared(sc *scope, s *session) {
	if _, may := g.candidateFor(s, sc); !may {
		g.unprepared(sc)
		return
	}
	ask := proto.CloneOf(sc.Ask)
	ask.Preparing, ask.ToMember, ask.ToSession, ask.SinceNs = 0, s.MemberId, s.Id, g.entry.WallNs
	allow(ask, g.entry.WallNs)
	g.replaceAsk(sc, ask)
}

// unprepared looks for another successor, after one that could not prepare.
func (g *Registry) unprepared(sc *scope) {
	ask := proto.CloneOf(sc.Ask)
	ask.Preparing = 0
	s, possible := g.preparer(sc, successorIn(ask))
	switch {
	case !possible, ask.Reason == core.AskRebalance: // a move to another than was planned may not help
		g.withdrawAsk(sc)
		return
	case s != nil:
		g.await(s, ask)
	default:
		allow(ask, g.entry.WallNs)
	}
	g.replaceAsk(sc, ask)
}
