package jobs

import (
	"context"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/notify"
	"github.com/omnirelay/leadership/internal/system/wallclock"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// AwaitKey returns the verdict on a key of a job, once the key is not due or the caller's time to wait is over.
func (s *Server) AwaitKey(ctx context.Context, r *controlpb.AwaitKeyRequest) (*controlpb.AwaitKeyResponse, error) {
	answer, err := s.awaitKey(ctx, r, func(*controlpb.AwaitKeyResponse) bool { return true })
	if r.GetTimer() != nil && answer.GetVerdict() == core.KeyCompleted {
		if err := s.checkTimer(ctx, r); err != nil {
			return nil, err
		}
	}
	return answer, err
}

// awaitKey also returns while the key is due, as soon as waits returns false.
func (s *Server) awaitKey(ctx context.Context, r *controlpb.AwaitKeyRequest, waits func(*controlpb.AwaitKeyResponse) bool) (*controlpb.AwaitKeyResponse, error) {
	work, err := wire.WorkOf(r)
	if err != nil {
		return nil, err
	}
	if r.GetWait().AsDuration() < 0 {
		return nil, core.Invalid("wait", "is %v, and must not be negative", r.GetWait().AsDuration())
	}
	waiting, stop := context.WithTimeout(s.o.Members, min(r.GetWait().AsDuration(), s.o.Window))
	defer stop()
	if err := s.prepareWait(ctx, work, r.GetWait().AsDuration() > 0); err != nil {
		return nil, err
	}
	var due *registry.JobHistory // the latest history by which the key was due
	for {
		answer, history, err := s.readJob(work, access.CallerFrom(ctx).Member)
		if err != nil {
			return nil, err
		}
		if answer.Verdict == core.KeyDue && (due == nil || history != *due) {
			work.Key, work.Period = recordedPeriod(history, work)
			answer.Verdict, due = history.Verdict(work), &history
		}
		if answer.Verdict != core.KeyDue || !waits(answer) {
			return answer, nil
		}
		changed, stop := s.o.Changes.When(s.jobChanged(work.Scope, access.CallerFrom(ctx).Member, history, answer))
		select {
		case <-changed:
		case <-waiting.Done():
		case <-ctx.Done():
		}
		if stop(); ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if work.Since = answer.Revision; waiting.Err() != nil {
			return answer, nil
		}
	}
}

// jobChanged returns the condition under which an answer of readJob is outdated. Until then, it advances the answer's revision.
func (s *Server) jobChanged(scope, member string, h registry.JobHistory, answer *controlpb.AwaitKeyResponse) notify.Condition {
	return func(g *registry.Registry, st replica.Status) bool {
		if st.Doubt() != nil || g.JobHistoryAt(scope, wallclock.Now(s.o.Clock).UnixNano()) != h ||
			s.crowded(g, h, member) != answer.Crowded || g.RetiredSince(scope, answer.Revision) {
			return true
		}
		answer.Revision = g.Revision()
		return false
	}
}

// crowded reports whether a job is running, and a member uses so many sessions that its callers should wait without one.
func (s *Server) crowded(g *registry.Registry, h registry.JobHistory, member string) bool {
	return h.Running() != nil && 2*g.LiveSessions(member) >= s.node.SessionLimit()
}

// readJob returns the history of a job, and an answer to a member that does not consider the key yet.
func (s *Server) readJob(work *logpb.BeginRun, member string) (answer *controlpb.AwaitKeyResponse, h registry.JobHistory, err error) {
	err = s.node.Read(func(g *registry.Registry, _ replica.Status) {
		h = g.JobHistoryAt(work.Scope, wallclock.Now(s.o.Clock).UnixNano())
		answer = &controlpb.AwaitKeyResponse{
			Revision: g.Revision(), Verdict: core.KeyDue, Running: wire.JobRunProto(h.Running()), ForgottenKeys: h.Forgotten(),
			Crowded: s.crowded(g, h, member),
		}
		if work.Since > 0 && g.RetiredSince(work.Scope, work.Since) {
			answer.Verdict = core.KeyRetired
		}
	})
	return answer, h, err
}

// prepareWait brings this node's copy up to date. If a member waits for a new period of a job that it may run, it also
// announces that period.
func (s *Server) prepareWait(ctx context.Context, work *logpb.BeginRun, waits bool) error {
	ctx, cancel := s.node.Bounded(ctx)
	defer cancel()
	if err := s.node.Barrier(ctx); err != nil || !waits || work.Period == nil {
		return err
	}
	caller, announces := access.CallerFrom(ctx), false
	s.node.View(func(g *registry.Registry, _ replica.Status) {
		sc, declared := g.Scope(work.Scope)
		may := declared && caller.MayLead(sc.Spec) == nil || !declared && caller.MayDeclare(&logpb.Selector{Id: work.Scope}) == nil
		h := g.JobHistoryAt(work.Scope, wallclock.Now(s.o.Clock).UnixNano())
		work.Key, work.Period = recordedPeriod(h, work)
		announces = may && !h.Knows(work.Key, work.Period) && h.Verdict(work) == core.KeyDue
	})
	if !announces {
		return nil
	}
	if err := s.MayRecord(ctx); err != nil {
		return err
	}
	announce := &logpb.AnnouncePeriod{Scope: work.Scope, Key: work.Key, Period: work.Period}
	_, err := s.commands.Execute(ctx, caller, &logpb.Command{Kind: &logpb.Command_AnnouncePeriod{AnnouncePeriod: announce}})
	return err
}
