package jobs

import (
	"context"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// takeByCandidacy serves a caller that watches on a cluster, and one without share_session, which gets a session that campaigns.
func (s *Server) takeByCandidacy(ctx context.Context, caller access.Caller, r *controlpb.TakeRunRequest) (*controlpb.TakeRunResponse, error) {
	question := &controlpb.AwaitKeyRequest{
		Scope: r.GetScope(), Key: r.GetKey(), Period: r.GetPeriod(), Schedule: r.GetSchedule(), MaxAttempts: r.GetMaxAttempts(), Since: r.GetSince(),
	}
	if !r.GetNoWait() {
		question.Wait = r.GetWait()
	}
	crowded := func(key *controlpb.AwaitKeyResponse) bool { return key.Crowded && len(r.GetSessions()) == 0 }
	key, err := s.awaitKey(ctx, question, crowded)
	if err != nil {
		return nil, err
	}
	answer := &controlpb.TakeRunResponse{Revision: key.Revision, Verdict: key.Verdict, ForgottenKeys: key.ForgottenKeys}
	next, opens := runqueue.Campaign, r.GetOpen() != nil && r.GetWait().AsDuration() == 0
	switch {
	case opens && s.commands.HasOpened(caller, candidacyOf(caller, r)): // a retry, which must not take its own run for another's
		answer.Verdict = core.KeyDue
	case key.Verdict != core.KeyDue, key.Running != nil && r.GetNoWait():
		next = runqueue.Stop
	case crowded(key):
		next = runqueue.Watch
	case r.GetWait().AsDuration() > 0:
		next = runqueue.Take
	}
	if answer.Next = string(next); next == runqueue.Campaign && opens {
		if answer.Session, err = s.commands.OpenSession(ctx, candidacyOf(caller, r)); err != nil {
			return nil, err
		}
	}
	s.beginIfElected(ctx, r, answer)
	return answer, nil
}

func candidacyOf(caller access.Caller, r *controlpb.TakeRunRequest) *controlpb.OpenSessionRequest {
	open := openOf(caller, r)
	open.Stands = []*controlpb.Wish{wishOf(r)}
	return open
}

// beginIfElected completes an answer with the run of its session, or with the leader that is in its way.
func (s *Server) beginIfElected(ctx context.Context, r *controlpb.TakeRunRequest, answer *controlpb.TakeRunResponse) {
	var own core.Token
	s.node.View(func(g *registry.Registry, _ replica.Status) {
		if t, led := g.Token(r.GetScope()); uint64(t.Session) == answer.Session.GetSession() {
			own = t
		} else if led && answer.Verdict == core.KeyDue {
			answer.Obstacle = ObstacleProto(runqueue.ObstacleTo(g, t.Scope, registry.Prospect{}))
		}
	})
	// If this node fails now, the session may expire before its caller learns of it. That must not use up a counted attempt.
	if own.Fence == 0 || r.GetMaxAttempts() > 0 {
		return
	}
	// After any other result the caller campaigns, and gets the reason from its own BeginRun.
	if begun, err := s.BeginRun(ctx, beginOf(r, uint64(own.Session), own.Fence)); err == nil && !begun.Completed {
		answer.Next, answer.FenceToken, answer.Attempts, answer.Traced = string(runqueue.Run), own.Fence, begun.Attempts, begun.Traced
		answer.Session.Revision = begun.Revision // no view from this revision on predates the election
	}
}
