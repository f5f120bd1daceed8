package service

import (
	"context"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/bulk"
	"github.com/omnirelay/leadership/internal/service/streams"
)

// Front is what adapters/api needs, beside the operations, to serve a [Server] over HTTP. As methods of the server,
// these would become public.
type Front struct{ s *Server }

// FrontOf returns the front of a server.
func FrontOf(s *Server) Front { return Front{s} }

// Options returns the server's options, with their defaults.
func (f Front) Options() Options { return f.s.o }

// Life ends with [Server.EndStreams].
func (f Front) Life() context.Context { return f.s.life }

// Dismissed reports whether the server sends members to other nodes.
func (f Front) Dismissed() bool { return f.s.members.Err() != nil }

// Streams returns the server of event streams.
func (f Front) Streams() *streams.Server { return f.s.streams }

// Queue returns the queue of bulk work.
func (f Front) Queue() *bulk.Queue { return f.s.queue }

// Admit authenticates and counts a call, and returns a context that names the caller.
func (f Front) Admit(ctx context.Context, shown access.Evidence, open bool) (context.Context, error) {
	return f.s.admit(ctx, shown, open)
}

// AdmitStream counts a stream as its caller's, until release.
func (f Front) AdmitStream(ctx context.Context, api string) (release func(), err error) {
	return f.s.admitStream(ctx, api)
}

// Read calls use with the registry, or refuses because the node may be stale.
func (f Front) Read(use func(*registry.Registry, replica.Status)) error { return f.s.read(use) }

// RefusalOf counts the error of an HTTP request, and returns what its caller is told.
func (f Front) RefusalOf(path string, err error) Refusal { return f.s.refusalOf(APIHTTP, path, err) }

// Registrar registers gRPC services, and lists them.
type Registrar interface {
	grpc.ServiceRegistrar
	GetServiceInfo() map[string]grpc.ServiceInfo
}

// WithoutCredentials returns a registrar for services that anyone may call, within the rate limit.
func (f Front) WithoutCredentials(server *grpc.Server) Registrar { return &door{server, f.s, true} }
