// Package streams serves the streams of events and of routes. [Server.Admit] limits how many are open, and [Server.SendEvents]
// feeds one of them from the registry's history. This package encodes them for gRPC, and internal/server/api for HTTP.
//
// A member's Attach stream is served by package service, and shares the rules by which a stream ends (end.go).
package streams

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/member/routefeed"
	"github.com/omnirelay/leadership/internal/server/notify"
	"github.com/omnirelay/leadership/internal/server/stream"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The APIs that serve streams, as the labels of metrics name them.
const (
	APISSE  = "sse"
	APIGRPC = "grpc"
)

// Node is what streams need from the rest of the service.
type Node interface {
	// StreamQuotas returns the active limits on the open streams of one API.
	StreamQuotas() access.Quotas
	// RefuseAtLimit records that a caller has reached those limits, and returns its refusal.
	RefuseAtLimit(caller access.Caller, open int) error
	// Receive reads the first message of a call, or fails if that takes too long.
	Receive(in grpc.ServerStream, request any) error
	// CatchUp waits until the node's copy holds everything that was acknowledged before the call.
	CatchUp(ctx context.Context) error
}

// Metrics counts streams.
type Metrics interface {
	StreamOpened(api, protocol string) (closed func())
	StreamRefused(api string)
	StreamResynced(api string)
	StreamCut(api string)
}

// Options configure a [Server]. All fields are required.
type Options struct {
	Source  stream.Source
	Changes *notify.Hub
	Life    context.Context // its end closes all streams, and refuses new ones
	Metrics Metrics
	Logger  *slog.Logger

	WriteTimeout time.Duration // how long a client may read nothing
	Heartbeat    time.Duration // the longest silence on a stream of events
}

// Server serves the streams of one node. It is safe for concurrent use.
type Server struct {
	controlpb.UnimplementedLeadershipRouteServiceServer
	node Node
	o    Options

	readers map[string]*places                           // by API
	encoded [keptEncodings]atomic.Pointer[encodedRecord] // the latest events, by their number
	routes  *routefeed.Feed
	routers atomic.Int64 // open streams of routes
}

// New returns the server of one node's streams.
func New(node Node, o Options) *Server {
	return &Server{
		node: node, o: o, routes: routefeed.NewFeed(routeSource{o.Source}),
		readers: map[string]*places{APISSE: newPlaces(), APIGRPC: newPlaces()},
	}
}

// Count returns the number of open streams of one API.
func (s *Server) Count(api string) int { return s.readers[api].count() }

// Routes returns the encodings that all streams of routes share.
func (s *Server) Routes() *routefeed.Feed { return s.routes }
