package client

import (
	"context"
	"net/http"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/webproxy"
)

// StampCalls returns options for [grpc.NewClient]. Calls made with a context from [Client.Run] then carry its
// scope, fencing token, term, leader and signed token. Once the leadership has ended, they fail with a
// [*fence.LostError] and are not sent. Calls with other contexts are unchanged.
//
// If a guard refuses that fencing token as stale, the next keepalive tells the registry which token the guard requires, so that
// it can detect a rollback. The caller gets the refusal unchanged, and the leadership continues.
func StampCalls() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(fence.UnaryClientInterceptor(fence.HeldBy(Leading)), watchCall),
		grpc.WithChainStreamInterceptor(fence.StreamClientInterceptor(fence.HeldBy(Leading)), watchStream),
	}
}

// StampRequests does for HTTP what [StampCalls] does for gRPC. If base is nil, it uses [http.DefaultTransport]. To find a
// refusal, it reads up to 64 KiB of a problem document with status 409 before it returns. The whole body remains readable.
func StampRequests(base http.RoundTripper) http.RoundTripper {
	return fence.Transport(watchedTransport{webproxy.Transport(base)}, fence.HeldBy(Leading))
}

func watchCall(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return noteError(ctx, invoke(ctx, method, req, reply, cc, opts...))
}

func watchStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	s, err := open(ctx, desc, cc, method, opts...)
	if err != nil || ctx.Value(leaseKey{}) == nil {
		return s, noteError(ctx, err)
	}
	return watchedStream{s, ctx}, nil
}

type watchedStream struct {
	grpc.ClientStream
	ctx context.Context
}

func (s watchedStream) RecvMsg(m any) error { return noteError(s.ctx, s.ClientStream.RecvMsg(m)) }

// watchedTransport gets the requests after they have been stamped.
type watchedTransport struct{ base http.RoundTripper }

func (t watchedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.base.RoundTrip(r)
	// A request that was redirected to another host has no stamp.
	if err == nil && r.Header.Get(fence.FenceHeader) != "" && r.Context().Value(leaseKey{}) != nil {
		if stale, ok := fence.StaleResponse(response); ok {
			noteRefusal(r.Context(), stale)
		}
	}
	return response, err
}

// noteError returns err, after passing it to [noteRefusal] if it is a refusal.
func noteError(ctx context.Context, err error) error {
	if err != nil {
		if stale, ok := fence.StaleFrom(err); ok {
			noteRefusal(ctx, stale)
		}
	}
	return err
}

// noteRefusal reports a refusal of the leadership in ctx. It ignores any other, such as one that the resource got for a call of
// its own and has passed on.
func noteRefusal(ctx context.Context, stale *core.StaleError) {
	if l, ok := ctx.Value(leaseKey{}).(*leaseContext); ok && stale.Scope == l.token.Scope && stale.Fence == l.token.Fence {
		l.runner.mu.Lock()
		defer l.runner.mu.Unlock()
		l.saw(stale)
	}
}

// saw tells the registry which fencing token a resource requires, because it may never have issued it. mu is held.
func (l *leaseContext) saw(stale *core.StaleError) {
	l.holder.member.Saw(core.Claim{Scope: stale.Scope, Fence: min(stale.Required, fence.MaxFence)})
}
