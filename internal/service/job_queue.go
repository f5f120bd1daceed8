package service

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/runqueue"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// newLeaderEvery is how often a waiter hears of another leader. Otherwise each short run would cost every waiter a request.
const newLeaderEvery = time.Second

// JobSource is the [Source] of a copy in direct mode.
type JobSource interface {
	Source
	// Jobs returns the copy's queue, or the reason why waiting cannot help.
	Jobs() (*runqueue.Queue, error)
	// Taken is called before a caller learns of the session of its run. It returns the copy's ordinary TTL.
	Taken(core.SessionID) time.Duration
}

// takeFromQueue serves direct mode.
func (s *Server) takeFromQueue(ctx context.Context, source JobSource, r *runqueue.Request, wait time.Duration) (answer *controlpb.TakeRunResponse, err error) {
	if ttl := time.Duration(r.Open.GetOpenSession().TtlNs); ttl < core.MinDirectTTL || ttl > core.MaxJobTTL {
		return nil, core.Invalid("ttl", "%v; want %v to %v for a job in direct mode", ttl, core.MinDirectTTL, core.MaxJobTTL)
	}
	queue, err := source.Jobs()
	if err != nil {
		return nil, err
	}
	visit, err := queue.Enter(r, wait == 0)
	if err != nil {
		return nil, err
	}
	defer func() {
		next := runqueue.Step(answer.GetNext())
		visit.Leave(wait > 0 && ctx.Err() != nil || err == nil && next != runqueue.Watch && next != runqueue.Take)
	}()
	if wait == 0 {
		if answer, err = s.take(ctx, source, r, visit); answer != nil || err != nil {
			return answer, err
		}
	}
	return s.watch(ctx, r, visit, wait)
}

// take returns nil if no run has begun.
func (s *Server) take(ctx context.Context, source JobSource, r *runqueue.Request, visit *runqueue.Visit) (*controlpb.TakeRunResponse, error) {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	select {
	case <-visit.Decided:
	case <-ctx.Done():
		return nil, outcome(ctx, ctx.Err())
	}
	var taken runqueue.Outcome
	var session registry.SessionStatus
	var answer *controlpb.TakeRunResponse
	err := s.read(func(g *registry.Registry, _ replica.Status) {
		taken, answer = runqueue.OutcomeOf(r, g), answerOf(g, r, runqueue.Outlook{Next: runqueue.Run, Verdict: core.KeyDue})
		session, _ = g.Session(taken.Token.Session)
	})
	t := taken.Token
	if t.Fence != 0 && taken.Attempts == 0 {
		_, err = s.Resign(ctx, &controlpb.ResignRequest{Session: uint64(t.Session), GivenUp: []*controlpb.Claim{{Scope: t.Scope, FenceToken: t.Fence}}})
	}
	if t.Fence == 0 || taken.Attempts == 0 {
		if err = cmp.Or(taken.Refusal, err); err == nil { // only an append proves that the copy was current
			err = s.barrier(ctx)
		}
		return nil, err
	}
	pace := min(session.TTL, source.Taken(t.Session))
	answer.FenceToken, answer.Attempts = t.Fence, taken.Attempts
	answer.Session = &controlpb.OpenSessionResponse{
		Session: uint64(t.Session), MemberId: t.LeaderID, Revision: answer.Revision, Ttl: durationpb.New(session.TTL),
		Lease: durationpb.New(s.o.Epsilon.Shrink(session.TTL)), KeepaliveInterval: durationpb.New(core.KeepaliveInterval(pace)),
	}
	return answer, nil
}

// watch returns when the caller has something else to do or to wait for, or its time to wait is over. It makes no call on the store.
func (s *Server) watch(ctx context.Context, r *runqueue.Request, visit *runqueue.Visit, wait time.Duration) (answer *controlpb.TakeRunResponse, err error) {
	waiting, stop := context.WithTimeout(s.members, min(wait, s.o.Window))
	defer stop()
	for first, began := (*runqueue.Obstacle)(nil), time.Now(); ; {
		var o runqueue.Outlook
		var changed <-chan struct{}
		err = s.read(func(g *registry.Registry, _ replica.Status) {
			o, changed = visit.Outlook(g)
			answer = answerOf(g, r, o)
		})
		if first = cmp.Or(first, o.Obstacle); err != nil || o.Next != runqueue.Watch || waiting.Err() != nil ||
			*o.Obstacle != *first && (o.Obstacle.Kind != first.Kind || time.Since(began) >= newLeaderEvery) {
			return answer, err
		}
		select {
		case <-changed:
		case <-waiting.Done():
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func answerOf(g *registry.Registry, r *runqueue.Request, o runqueue.Outlook) *controlpb.TakeRunResponse {
	return &controlpb.TakeRunResponse{
		Revision: g.Revision(), Next: string(o.Next), Verdict: o.Verdict, Obstacle: obstacleProto(o.Obstacle),
		Traced: g.TracesRuns(), ForgottenKeys: g.JobHistory(r.Begin.GetBeginRun().Scope).Forgotten(),
	}
}
