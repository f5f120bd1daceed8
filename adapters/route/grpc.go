package route

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/wire"
)

const (
	scheme          = "leader"
	reasonMisrouted = "misrouted"
)

// GRPCStatus returns UNAVAILABLE with an ErrorInfo whose reason is "misrouted".
func (e *MisroutedError) GRPCStatus() *status.Status {
	return (&wire.Refusal{Code: codes.Unavailable, Text: e.Error(), Reason: reasonMisrouted, Metadata: map[string]string{FenceHeader: decimal(e.Fence)}}).Status()
}

// refusedBy reports whether the gate refused a call to this leadership. A handler that passes on the refusal of
// a call of its own names another fence.
func refusedBy(to *row, err error) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		info, _ := detail.(*errdetails.ErrorInfo)
		return info.GetReason() == reasonMisrouted && info.GetMetadata()[FenceHeader] == decimal(to.FenceToken)
	})
}

// ServerOptions returns options for [grpc.NewServer] that admit only calls for a leadership that this process serves,
// as [Gate.Do] does. Methods that start with one of the prefixes in open, such as "/grpc.health.v1.Health/", are not
// checked.
func (g *Gate) ServerOptions(open ...string) []grpc.ServerOption {
	do := func(ctx context.Context, method string, f func(context.Context) error) error {
		if slices.ContainsFunc(open, func(prefix string) bool { return strings.HasPrefix(method, prefix) }) {
			return f(ctx)
		}
		scope, fence := destination(func(header string) []string { return metadata.ValueFromIncomingContext(ctx, header) })
		return g.Do(ctx, scope, fence, f)
	}
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (reply any, err error) {
			err = do(ctx, info.FullMethod, func(ctx context.Context) (err error) {
				reply, err = handle(ctx, req)
				return err
			})
			return reply, err
		}),
		grpc.ChainStreamInterceptor(func(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			return do(s.Context(), info.FullMethod, func(ctx context.Context) error { return handle(srv, &servedStream{s, ctx}) })
		}),
	}
}

// servedStream ends with its leadership: a caller that neither sends nor reads must not hold up a hand-over.
// A message whose transfer failed may still be in use, and is not to be used again.
type servedStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s *servedStream) Context() context.Context { return s.ctx }
func (s *servedStream) RecvMsg(m any) error      { return s.unlessEnded(s.ServerStream.RecvMsg, m) }
func (s *servedStream) SendMsg(m any) error      { return s.unlessEnded(s.ServerStream.SendMsg, m) }

func (s *servedStream) unlessEnded(transfer func(any) error, m any) error {
	done := make(chan error, 1)
	if s.ctx.Err() == nil {
		go func() { done <- transfer(m) }() // ends with the stream, when the handler returns
	}
	select {
	case err := <-done:
		return err
	case <-s.ctx.Done():
		return status.Error(codes.Unavailable, context.Cause(s.ctx).Error())
	}
}

// DialOptions returns options for grpc.NewClient("leader:///SCOPE", ...), where SCOPE is in this table. Calls wait and
// are retried as with [Table.Transport]. An open stream is not retried: it ends with its leader, and the next stream
// goes to the successor.
//
// TLS verifies the name from [grpc.WithAuthority] or tls.Config.ServerName. Without either, it verifies the host of the
// leader's address.
//
// If HTTPS_PROXY is set, the options include a default service config that tries a direct connection before the proxy. Pass
// your own [grpc.WithDefaultServiceConfig] after them, and add [grpc.WithNoProxy] unless you need the proxy.
func (t *Table) DialOptions() []grpc.DialOption {
	d := &dialer{table: t}
	// A leader may come back at its address, and gRPC would wait up to two minutes to find out.
	redial := grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: maxPause, Multiplier: 2, Jitter: 0.2, MaxDelay: time.Second}, MinConnectTimeout: patience}
	return []grpc.DialOption{grpc.WithResolvers(d), preferDirect(), grpc.WithConnectParams(redial), grpc.WithChainUnaryInterceptor(d.unary), grpc.WithChainStreamInterceptor(d.stream)}
}

// dialer resolves the targets of some connections, and routes their calls.
type dialer struct {
	table     *Table
	resolvers sync.Map // of *leaderResolver, as keys
}

func (d *dialer) Scheme() string { return scheme }

func (d *dialer) Build(target resolver.Target, cc resolver.ClientConn, o resolver.BuildOptions) (resolver.Resolver, error) {
	r := &leaderResolver{dialer: d, scope: target.Endpoint(), serverName: serverName(o), cc: cc}
	d.resolvers.Store(r, nil)
	r.update()
	return r, nil
}

// serverName returns the name that the connection's credentials expect, if any. gRPC would verify the name of a resolved
// address in its place.
func serverName(o resolver.BuildOptions) string {
	creds := o.DialCreds
	if creds == nil && o.CredsBundle != nil {
		creds = o.CredsBundle.TransportCredentials()
	}
	if creds == nil {
		return ""
	}
	return creds.Info().ServerName //nolint:staticcheck // gRPC reads tls.Config.ServerName from this field too
}

// leaderResolver gives one connection the address of the leader. Calls update it before they leave: one that
// followed the table by itself could be overtaken by them.
type leaderResolver struct {
	dialer     *dialer
	scope      string
	serverName string // that TLS verifies; empty: the leader's host
	cc         resolver.ClientConn

	mu      sync.Mutex
	address string
}

func (r *leaderResolver) update() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if to, _, _ := r.dialer.table.look(r.scope); to != nil && to.Address != "" && to.Address != r.address {
		r.address = to.Address
		_ = r.cc.UpdateState(resolvedTo(resolver.Address{Addr: to.Address, ServerName: cmp.Or(r.serverName, to.Address)})) // calls tell what fails
	}
}

func (r *leaderResolver) ResolveNow(resolver.ResolveNowOptions) { r.update() }
func (r *leaderResolver) Close()                                { r.dialer.resolvers.Delete(r) }

// call makes the attempts of one call. try says whether its attempt got a connection, and calls release when it is over.
func (d *dialer) call(ctx context.Context, cc *grpc.ClientConn, try func(ctx context.Context, release func()) (sent bool, err error)) error {
	scope := strings.TrimPrefix(cc.CanonicalTarget(), scheme+":///")
	err := d.table.call(ctx, scope, func(to *row) (again bool, err error) {
		if err := to.reachable(); err != nil {
			return false, err
		}
		for key := range d.resolvers.Range {
			if r := key.(*leaderResolver); r.scope == scope {
				r.update()
			}
		}
		md, _ := metadata.FromOutgoingContext(ctx)
		md = metadata.Join(md) // a copy, also of none
		md.Set(ScopeHeader, scope)
		md.Set(FenceHeader, decimal(to.FenceToken))
		attempt, release := to.bound(metadata.NewOutgoingContext(ctx, md))
		sent, err := try(attempt, release)
		switch code := status.Code(err); {
		case code == codes.Canceled && replaced(attempt):
			return !sent, ErrReplaced
		case code == codes.Unavailable && !sent:
			return true, err
		}
		return refusedBy(to, err), err
	})
	if _, has := status.FromError(err); !has {
		return callError{err}
	}
	return err
}

// callError gives an error of routing a status.
type callError struct{ error }

func (e callError) Unwrap() error { return e.error }

func (e callError) GRPCStatus() *status.Status {
	if errors.Is(e.error, context.Canceled) || errors.Is(e.error, context.DeadlineExceeded) {
		return status.FromContextError(e.error)
	}
	return status.New(codes.Unavailable, e.Error())
}

func (d *dialer) unary(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	return d.call(ctx, cc, func(ctx context.Context, release func()) (bool, error) {
		defer release()
		var reached peer.Peer
		err := invoke(ctx, method, req, reply, cc, append(slices.Clip(options), grpc.Peer(&reached))...)
		return reached.Addr != nil, err
	})
}

func (d *dialer) stream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (s grpc.ClientStream, err error) {
	err = d.call(ctx, cc, func(ctx context.Context, release func()) (sent bool, err error) {
		if s, err = open(ctx, desc, cc, method, append(slices.Clip(options), grpc.OnFinish(func(error) { release() }))...); err != nil {
			release()
		}
		return err == nil, err
	})
	return s, err
}
