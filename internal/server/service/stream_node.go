package service

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/streams"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Subscribe streams events until the reader leaves or stops reading, or the server ends.
func (s *Server) Subscribe(r *controlpb.LeadershipSubscribeRequest, out grpc.ServerStreamingServer[controlpb.LeadershipEvent]) error {
	return s.streams.Subscribe(r, out)
}

func (s *Server) newStreams() *streams.Server {
	return streams.New(s, streams.Options{
		Source: s.o.Source, Changes: s.changes, Life: s.life, Metrics: s.o.Metrics, Logger: s.o.Logger,
		WriteTimeout: s.o.WriteTimeout, Heartbeat: s.o.Heartbeat,
	})
}

// CatchUp is part of [streams.Node].
func (s *Server) CatchUp(ctx context.Context) error { return s.prepareRead(ctx, "", true) }

// StreamQuotas is part of [streams.Node].
func (s *Server) StreamQuotas() access.Quotas {
	q := s.quotas()
	q.EventStreams = min(q.EventStreams, s.o.MaxStreams)
	q.SpareEventStreams = min(q.SpareEventStreams, s.o.MaxStreams-q.EventStreams)
	return q
}

// RefuseAtLimit is part of [streams.Node].
func (s *Server) RefuseAtLimit(caller access.Caller, open int) error {
	s.o.Gate.Limiter.Refused("streams.max", caller)
	if s.o.Cluster == core.DirectCluster {
		return Later(core.CodeOverloaded, 5*time.Second, "this process already has %d open streams, the limit of direct mode; close unused watches and sets of shards", open)
	}
	return Later(core.CodeOverloaded, 5*time.Second, "this node already has %d open streams (streams.max); connect to another node, or retry", open)
}
