package service

import (
	"context"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/server/streams"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// AwaitView returns the view of one of the caller's sessions, once it has changed or the caller's time to wait is over.
func (s *Server) AwaitView(ctx context.Context, r *controlpb.AwaitViewRequest) (*controlpb.AwaitViewResponse, error) {
	caller, err := member(ctx)
	if err != nil {
		return nil, err
	}
	if err := wire.CheckAwaitView(r); err != nil {
		return nil, err
	}
	release, err := s.o.Gate.Limiter.Stream(caller)
	if err != nil {
		return nil, err
	}
	defer release()
	waiting, stop := context.WithTimeout(ctx, min(r.GetWait().AsDuration(), s.o.Window))
	defer stop()
	ctx, cancel := s.Bounded(ctx)
	defer cancel()
	if _, err := s.live(ctx, caller, core.SessionID(r.GetSession())); err != nil {
		return nil, err
	}
	changed, err := s.awaitChange(waiting, r)
	if err != nil || !changed {
		return &controlpb.AwaitViewResponse{}, err
	}
	asked := &controlpb.KeepAliveRequest{Session: r.GetSession(), Cursor: r.GetCursor()}
	if r.GetIncrementalViews() {
		asked.IncrementalViews, asked.ViewPosition = true, r.GetViewPosition()
	}
	view, err := s.viewFor(ctx, asked)
	return &controlpb.AwaitViewResponse{View: view}, outcome(ctx, err)
}

// awaitChange reports whether the session's view changes, or the session ends, before waiting does. Only a node that is
// up to date says that nothing has changed.
func (s *Server) awaitChange(waiting context.Context, r *controlpb.AwaitViewRequest) (changed bool, err error) {
	for over := false; ; {
		var revision uint64
		err := s.Read(func(g *registry.Registry, _ replica.Status) {
			view, _ := g.View(core.SessionID(r.GetSession()), r.GetViewPosition())
			revision, changed = g.Revision(), view != nil
		})
		switch behind := revision < r.GetCursor(); {
		case s.members.Err() != nil:
			return false, streams.ErrClosing
		case err != nil:
			return false, err
		case !behind && (changed || over):
			return changed, nil
		case over:
			return false, core.Refuse(core.CodeUnavailable, "this node is at revision %d, behind the cursor %d; use another node",
				revision, r.GetCursor())
		}
		next, stop := s.changes.When(func(g *registry.Registry, st replica.Status) bool {
			view, _ := g.View(core.SessionID(r.GetSession()), r.GetViewPosition())
			return st.Doubt() != nil || view != nil && g.Revision() >= r.GetCursor()
		})
		select {
		case <-next:
		case <-waiting.Done():
			over = true
		case <-s.members.Done():
		}
		stop()
	}
}
