package client

import (
	"net/http"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/adapters/fence"
)

// StampCalls returns options for [grpc.NewClient]. Calls made with a context from [Client.Run] then carry its
// scope, fencing token, term, leader and signed token. Once the leadership has ended, they fail with a
// [*fence.LostError] and are not sent. Calls with other contexts are unchanged.
func StampCalls() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(fence.UnaryClientInterceptor(fence.HeldBy(Leading))),
		grpc.WithChainStreamInterceptor(fence.StreamClientInterceptor(fence.HeldBy(Leading))),
	}
}

// StampRequests does for HTTP what [StampCalls] does for gRPC. If base is nil, it uses [http.DefaultTransport].
func StampRequests(base http.RoundTripper) http.RoundTripper {
	return fence.Transport(base, fence.HeldBy(Leading))
}
