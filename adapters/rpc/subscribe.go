package rpc

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/adapters/events"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Subscribe streams until the reader leaves or stops reading, or the server ends.
func (s *Server) Subscribe(req *controlpb.LeadershipSubscribeRequest, out grpc.ServerStreamingServer[controlpb.LeadershipEvent]) error {
	caller, _ := access.CallerFrom(out.Context())
	if err := caller.MayRead(); err != nil {
		return err
	}
	if req.GetScope() != "" {
		if err := core.CheckScopePattern(req.GetScope()); err != nil {
			return err
		}
	}
	resume, err := resumeFrom(req)
	if err != nil {
		return err
	}
	return s.feed.Serve(out.Context(), &events.Reader{
		Caller: caller, Protocol: transport.Protocol(out.Context()), Scope: req.GetScope(), Resume: resume, Renewals: req.GetIncludeRenewals(),
		Begin: func() error { return out.SendHeader(nil) }, // the first event may be long in coming
		Send:  func(ctx context.Context, batch []events.Event) error { return s.send(ctx, out, batch) },
	})
}

func resumeFrom(req *controlpb.LeadershipSubscribeRequest) (*core.Cursor, error) {
	switch {
	case req.GetFromRevision() > 0:
		return &core.Cursor{Revision: req.GetFromRevision(), Ordinal: req.GetFromOrdinal()}, nil
	case req.GetFromOrdinal() > 0:
		return nil, &core.Error{Code: core.CodeInvalid, Field: "from_ordinal", Message: "given without from_revision; send both as an event carried them, or neither"}
	}
	return nil, nil
}

// send returns in time also when the reader has stopped. A grpc send has no deadline: it waits for
// as long as the call lasts, and ends with it.
func (s *Server) send(ctx context.Context, out grpc.ServerStreamingServer[controlpb.LeadershipEvent], batch []events.Event) error {
	sent := make(chan error, 1)
	go func() {
		for i := range batch {
			if err := out.Send(batch[i].Proto()); err != nil {
				sent <- err
				return
			}
		}
		sent <- nil
	}()
	timeout := time.NewTimer(s.options.WriteTimeout)
	defer timeout.Stop()
	select {
	case err := <-sent:
		return err
	case <-timeout.C:
		return s.feed.Cut()
	case <-ctx.Done():
		return events.Ended(ctx)
	}
}
