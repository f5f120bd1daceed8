package transport

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// The protocols a call can travel by, as net/http names them.
const (
	HTTP1 = "HTTP/1.1"
	HTTP2 = "HTTP/2.0"
	HTTP3 = "HTTP/3.0"
)

// ProtocolHeader is the header of every response, on both listeners, that tells
// what the server was reached by.
const ProtocolHeader = "leadership-transport"

// AddressesHeader is the response header of gRPC streams that lists the nodes' own gRPC addresses. No load balancer is behind
// such an address, so a second connection to it would reach the same node.
const AddressesHeader = "leadership-node-addresses"

type callKey struct{}

// call is one over HTTP/3. grpc's ServeHTTP returns when the caller goes, and leaves the
// handler to end by itself: that holds the lock for reading.
type call struct{ handler sync.RWMutex }

// Protocol tells what a grpc call came by, from the context of its handler: HTTP3
// or HTTP2.
func Protocol(ctx context.Context) string {
	if _, ok := ctx.Value(callKey{}).(*call); ok {
		return HTTP3
	}
	return HTTP2
}

// enterUnary and enterStream are the first interceptors of a front.
func (l Limits) enterUnary(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	leave, err := l.enter(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	return handler(ctx, request)
}

func (l Limits) enterStream(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	leave, err := l.enter(stream.Context())
	if err != nil {
		return err
	}
	defer leave()
	return handler(server, stream)
}

func (l Limits) enter(ctx context.Context) (leave func(), err error) {
	noteCall(ctx)
	if md, _ := metadata.FromIncomingContext(ctx); headerBytes(md) > l.HeaderBytes {
		return nil, status.Errorf(codes.ResourceExhausted, "the metadata has more than %d bytes; send less", l.HeaderBytes)
	}
	leave = func() {}
	if c, ok := ctx.Value(callKey{}).(*call); ok {
		if !c.handler.TryRLock() {
			return nil, status.FromContextError(context.Canceled).Err() // it is over already
		}
		leave = c.handler.RUnlock
	}
	_ = grpc.SetHeader(ctx, metadata.Pairs(ProtocolHeader, Protocol(ctx))) // fails only where nobody is left to tell
	return leave, nil
}
