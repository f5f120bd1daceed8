package registry

import (
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A member stops its work shortly before its lease ends, so its release can arrive while its session is still live. It marks such a
// release as lapsed. The registry then records an expiry, because the leader did not choose to leave.

func reportsLapse(c *logpb.Command) bool {
	return c.GetResign().GetLapsed() || c.GetCloseSession().GetLapsed()
}

// withoutLapse returns a command that reports a lapse as protocols before 9 understand it.
func withoutLapse(c *logpb.Command) *logpb.Command {
	c = proto.CloneOf(c)
	if r := c.GetResign(); r != nil {
		r.Lapsed = false
	} else {
		c.GetCloseSession().Lapsed = false
	}
	return c
}

// vacateLapsed vacates a scope whose leader has stopped for lack of renewals. A pooled shard returns to that session, unless it was
// being handed over, or keeps lapsing there. Any other scope is placed as after a resignation. Call edit before.
func (g *Registry) vacateLapsed(sc *scope, b *ballot) {
	returns, failed := false, false
	if g.pooled(sc) {
		g.editSession(sc.leader)
		sc.leader.LapsedNs = b.wallNs
		returns, failed = b.afterLapse(sc)
	}
	if failed && sc.leader.reports(sc) {
		g.countFailure(sc.leader)
	}
	sc.countShard(-1) // the leader's counts depend on the former owner
	if returns {
		sc.ReturnsTo = sc.Leader
		g.rememberOwner(sc, core.EventExpired)
	} else {
		sc.ResignedBy = sc.Leader
		g.rememberOwner(sc, core.EventSteppedDown)
	}
	sc.countShard(1)
	owner := sc.FormerOwner // vacate would decide by the kind of the record
	g.vacate(sc, core.EventExpired, core.ReasonLapsed)
	sc.FormerOwner = owner
	if run := g.jobs.get(sc.Spec.Id).GetLastRun(); run.GetFence() == sc.Fence && (run.Unstarted || run.Result == logpb.Run_RESULT_SUCCEEDED) {
		sc.Abandoned = false // no work was cut short
		g.demand.update(sc)
	}
}

// lapsedLeader returns the session to which a vacant shard returns, or nil if there is none or it cannot take the shard now. Loads
// are not compared, because the other workers may be waiting for their own shards.
func (g *Registry) lapsedLeader(sc *scope) *session {
	if s := g.sessions[core.SessionID(sc.ReturnsTo)]; s != nil && !s.Noted {
		if _, may := g.candidateFor(s, sc); may {
			return s
		}
	}
	return nil
}

// lapsedAmong returns the leaderships whose lapses are in the history.
func (g *Registry) lapsedAmong(ended []*logpb.Leadership) []*logpb.Leadership {
	lapsed := map[uint64]bool{}
	for _, r := range g.history.Records() {
		if r.Reason == core.ReasonLapsed {
			lapsed[r.Fence] = true
		}
	}
	return without(ended, func(l *logpb.Leadership) bool { return !lapsed[l.Fence] })
}
