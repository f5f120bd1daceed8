package jobs

import (
	"cmp"
	"context"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/internal/system/wallclock"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// On a cluster, a free scope is taken with one command. A caller that must wait campaigns, because the order of arrival,
// transfers and assignments all choose among candidates, and because a renewal costs a cluster no write.

// chance is what this node's copy says about a take.
type chance struct {
	answer  *controlpb.TakeRunResponse // for a caller that takes nothing now
	free    bool                       // it should succeed
	session uint64                     // that can take the scope; 0: none
	work    *logpb.BeginRun
}

// takeFromLog serves a cluster.
func (s *Server) takeFromLog(ctx context.Context, t *take) (*controlpb.TakeRunResponse, error) {
	ctx, cancel := s.node.Bounded(ctx)
	defer cancel()
	c, err := s.chanceOf(t)
	// The command decides by itself, however old this copy is. But without a registrar it could begin a run much later, so a
	// counted attempt waits for one.
	if err != nil || !c.free || c.session == 0 || c.work.GetMaxAttempts() > 0 {
		if err = s.node.Barrier(ctx); err == nil {
			c, err = s.chanceOf(t)
		}
	}
	if err != nil || !c.free {
		return c.answer, err
	}
	if err := s.commands.MayStand(t.caller, t.Stand.GetStand()); err != nil {
		return nil, err
	}
	if c.session != 0 {
		return s.standOnce(ctx, t, c)
	}
	opened, err := s.commands.OpenSession(ctx, openOf(t.caller, t.asked))
	if err != nil {
		return nil, err
	}
	// If this node fails now, the session may expire before its caller learns of it. That must not use up a counted attempt.
	c.session, c.answer.Next = opened.Session, string(runqueue.Take)
	if !s.isLive(core.SessionID(c.session)) {
		return c.answer, nil
	}
	if c.work.GetMaxAttempts() == 0 {
		if c.answer, err = s.standOnce(ctx, t, c); err != nil {
			return nil, err
		}
	}
	if c.answer.Session == nil || c.answer.Session.Session == opened.Session {
		c.answer.Session, opened.Revision = opened, max(opened.Revision, c.answer.Revision)
	}
	return c.answer, nil
}

func (s *Server) isLive(id core.SessionID) (live bool) {
	s.node.View(func(g *registry.Registry, _ replica.Status) { _, live = g.Session(id) })
	return live
}

// standOnce executes a take. After a refusal by the registry, the caller campaigns, and gets the reason from its own request.
func (s *Server) standOnce(ctx context.Context, t *take, c chance) (*controlpb.TakeRunResponse, error) {
	wish := t.Stand.GetStand()
	result, err := s.commands.ExecutePrepared(ctx, t.caller, t.member(), &logpb.Command{
		RequestId: t.ID(), Base: c.answer.Revision, Actor: t.Stand.Actor, Quota: t.Stand.Quota, CorrelationId: t.Stand.CorrelationId,
		Kind: &logpb.Command_Stand{Stand: &logpb.Stand{
			Session: c.session, Selector: wish.Selector, Priority: wish.Priority, Declare: wish.Declare, Lock: wish.Lock, Once: true, Run: c.work,
		}},
	})
	if err != nil && result.GetRevision() == 0 {
		return nil, err
	}
	c, err = s.chanceOf(t)
	return c.answer, err
}

func (t *take) member() string { return cmp.Or(t.Open.GetOpenSession().GetMemberId(), t.caller.Member) }

func (s *Server) chanceOf(t *take) (c chance, err error) {
	err = s.node.Read(func(g *registry.Registry, status replica.Status) {
		taken := g.Reply(t.ID())
		switch leader, _ := g.Token(t.Scope()); {
		case taken.GetFence() == 0:
			c = s.prospectOf(g, t)
			c.free = c.free && taken == nil && (!status.Forming || !status.FixedFormation)
		case leader.Fence == taken.Fence && (slices.Contains(t.Sessions, taken.Session) || g.Reply(t.Open.GetRequestId()).GetSession() == taken.Session):
			c.answer = s.runAnswer(g, t, taken.Attempts)
		default:
			c.answer = t.strandedAnswer(g, taken.Fence)
		}
	})
	return c, err
}

// prospectOf is the policy for a caller that has taken nothing.
func (s *Server) prospectOf(g *registry.Registry, t *take) (c chance) {
	o := runqueue.Outlook{Next: runqueue.Stop}
	if c.work, o.Verdict = t.Judge(g, wallclock.Now(s.o.Clock).UnixNano()); o.Verdict != core.KeyDue {
		return chance{answer: t.answer(g, o)}
	}
	session := t.usableSession(g)
	process := cmp.Or(t.Open.GetOpenSession(), &logpb.OpenSession{MemberId: t.member(), Process: session.Process, Labels: session.Labels})
	o.Next, o.Obstacle = runqueue.Campaign, runqueue.ObstacleTo(g, t.Scope(), g.Prospect(process, t.Stand.GetStand()))
	switch {
	case o.Obstacle == nil:
		c.free = session.ID != 0 || t.Open != nil
	case t.NoWait && o.Obstacle.EndsTry:
		o.Next = runqueue.Stop
	case t.Begin != nil && len(t.Sessions) == 0 && s.crowded(g, g.JobHistory(t.Scope()), t.member()):
		o.Next = runqueue.Watch
	}
	c.answer, c.session = t.answer(g, o), uint64(session.ID)
	return c
}

// usableSession returns the first offered session that fits the request. Its id is 0 if there is none.
func (t *take) usableSession(g *registry.Registry) registry.SessionStatus {
	for _, id := range t.Sessions {
		s, live := g.Session(core.SessionID(id))
		if live && s.MemberID == t.member() && (t.Open == nil || int64(s.TTL) == t.Open.GetOpenSession().TtlNs) {
			return s
		}
	}
	return registry.SessionStatus{}
}
