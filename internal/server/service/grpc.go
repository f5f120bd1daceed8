package service

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/stream"
	"github.com/omnirelay/leadership/internal/server/streams"
	"github.com/omnirelay/leadership/internal/system/bulk"
	"github.com/omnirelay/leadership/internal/system/safely"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// ServerOptions are what a grpc server needs before Register.
func (s *Server) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ForceServerCodecV2(newCodec())}
}

// Register adds the API and health to server.
func (s *Server) Register(server *grpc.Server) {
	closed, open := &door{server, s, false}, &door{server, s, true}
	controlpb.RegisterLeadershipControlServiceServer(closed, s)
	controlpb.RegisterLeadershipRouteServiceServer(closed, s.streams)
	for _, service := range Schema {
		closed.RegisterService(service, s.Operations())
	}
	controlpb.RegisterLeadershipWitnessServiceServer(open, s)
	healthpb.RegisterHealthServer(open, s.health)
}

// WithoutCredentials returns a registrar for services that anyone may call, within the rate limit.
func (s *Server) WithoutCredentials(server *grpc.Server) Registrar { return &door{server, s, true} }

// Registrar registers gRPC services, and lists them.
type Registrar interface {
	grpc.ServiceRegistrar
	GetServiceInfo() map[string]grpc.ServiceInfo
}

// door registers services whose calls are admitted first. open ones ask for no credential.
type door struct {
	*grpc.Server
	api  *Server
	open bool
}

// RegisterService registers every method as a stream: on the wire one reply is the same. grpc reads the request of a
// unary call before anything of ours runs, so strangers could have any number of requests kept that never end.
func (d *door) RegisterService(desc *grpc.ServiceDesc, impl any) {
	changed := *desc
	changed.Methods, changed.Streams = nil, nil
	for _, m := range desc.Methods {
		changed.Streams = append(changed.Streams, grpc.StreamDesc{StreamName: m.MethodName, Handler: d.admitted(m.MethodName, d.unary(m)), ServerStreams: true})
	}
	for _, m := range desc.Streams {
		m.Handler = d.admitted(m.StreamName, d.streaming(m.Handler))
		changed.Streams = append(changed.Streams, m)
	}
	d.Server.RegisterService(&changed, impl)
}

// admitted finds out who calls, and makes a status of every error.
func (d *door) admitted(method string, handle func(impl any, c *calling) error) grpc.StreamHandler {
	return func(impl any, stream grpc.ServerStream) error {
		return d.api.statusOf(method, safely.Call(func() error {
			ctx, err := d.api.Admit(stream.Context(), evidence(stream.Context()), d.open)
			if err != nil {
				return err
			}
			return handle(impl, &calling{ServerStream: stream, ctx: ctx})
		}))
	}
}

// unary answers one request by one reply.
func (d *door) unary(m grpc.MethodDesc) func(any, *calling) error {
	o := &d.api.o
	return func(impl any, c *calling) error {
		defer bulk.Release(c.ctx)
		reply, err := m.Handler(impl, c.ctx, func(request any) error { return d.api.Receive(c, request) }, nil)
		if err == nil {
			reply, err = encodeReply(reply.(proto.Message), access.CallerFrom(c.ctx), o.Gate.Limiter)
		}
		if err != nil {
			return err
		}
		bulk.Release(c.ctx)
		return c.SendMsg(reply)
	}
}

// Receive reads the first message of a call.
func (s *Server) Receive(in grpc.ServerStream, request any) error {
	select {
	case err := <-safely.Go(func() error { return in.RecvMsg(request) }):
		return err
	case <-time.After(s.o.RequestWithin): // the end of the call frees what still waits
		return status.Errorf(codes.DeadlineExceeded, "the request did not arrive within %v", s.o.RequestWithin)
	}
}

func (d *door) streaming(handler grpc.StreamHandler) func(any, *calling) error {
	return func(impl any, c *calling) error {
		release, err := d.api.AdmitStream(c.ctx, streams.APIGRPC)
		if err != nil {
			return err
		}
		defer release()
		if d.open {
			c.limiter = d.api.o.Gate.Limiter
		}
		return handler(impl, c)
	}
}

// calling is a stream whose context knows its caller.
type calling struct {
	grpc.ServerStream
	ctx     context.Context
	limiter *access.Limiter // counts each message as a request; nil: the handler counts
}

func (c *calling) Context() context.Context { return c.ctx }

// RecvMsg counts what it reads where the handler is not ours.
func (c *calling) RecvMsg(m any) error {
	err := c.ServerStream.RecvMsg(m)
	if err == nil && c.limiter != nil {
		err = c.limiter.Request(access.CallerFrom(c.ctx))
	}
	return err
}

// evidence is what a call shows of who makes it.
func evidence(ctx context.Context) (e access.Evidence) {
	if p, ok := peer.FromContext(ctx); ok {
		if p.Addr != nil {
			e.Remote = p.Addr.String()
		}
		if tls, ok := p.AuthInfo.(credentials.TLSInfo); ok {
			e.TLS = &tls.State
		}
	}
	if md, ok := metadata.FromIncomingContext(ctx); ok {
		e.Authorization = md.Get("authorization")
	}
	return e
}

// WatchHealth keeps the health service true until ctx ends: a node serves while it
// can vouch for its copy and is not shutting down.
func (s *Server) WatchHealth(ctx context.Context) {
	for {
		changed := s.o.Source.NodesChanged()
		s.setHealth()
		select {
		case <-changed:
		case <-s.members.Done():
			s.health.Shutdown()
			return
		case <-ctx.Done():
			return
		}
	}
}

func (s *Server) setHealth() {
	serving := healthpb.HealthCheckResponse_NOT_SERVING
	if stream.Doubt(s.o.Source) == nil {
		serving = healthpb.HealthCheckResponse_SERVING
	}
	s.health.SetServingStatus("", serving)
	s.health.SetServingStatus(controlpb.LeadershipControlService_ServiceDesc.ServiceName, serving)
	s.health.SetServingStatus(controlpb.LeadershipRouteService_ServiceDesc.ServiceName, serving)
	for _, service := range Schema {
		s.health.SetServingStatus(service.ServiceName, serving)
	}
}
