package fence

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
)

// Rule says how the calls of a method are guarded. The zero Rule admits the leader of
// any scope.
type Rule struct {
	// Open lets everybody call.
	Open bool
	// Scope says on which scope a request acts: only that scope's leader may make it.
	// nil: a leader of any scope may; then the handler has to look at the scope of
	// the authority that it finds by From. An error ends the call as it is.
	Scope func(ctx context.Context, req any) (string, error)
}

// Rules choose the Rule of a method.
type Rules struct {
	// Methods by full name, /package.Service/Method, or /package.Service/ for all
	// others of a service.
	Methods map[string]Rule
	// Default is the rule of the methods that are not named: guarded, unless it
	// says otherwise.
	Default Rule
}

func (r *Rules) of(method string) Rule {
	if rule, ok := r.Methods[method]; ok {
		return rule
	}
	if rule, ok := r.Methods[method[:strings.LastIndexByte(method, '/')+1]]; ok {
		return rule
	}
	return r.Default
}

// UnaryServerInterceptor makes each guarded call an action: see Do. The handler finds
// the authority it was admitted under by From.
func (g *Guard) UnaryServerInterceptor(rules Rules) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		rule := rules.of(info.FullMethod)
		if rule.Open {
			return handle(ctx, req)
		}
		md, _ := metadata.FromIncomingContext(ctx)
		a, authority, err := g.enter(ctx, md.Get, rule, req)
		if err != nil {
			return nil, refused(err)
		}
		defer a.end()
		reply, err := handle(With(a.ctx, authority), req)
		return reply, handled(a.outcome(err))
	}
}

// StreamServerInterceptor makes each guarded stream one action, from its begin to the
// return of its handler: see Do. When the leader is overtaken, the stream is cut:
// its context ends, and receiving and sending fail at once. With a Rule.Scope each message
// received must act on the authority's scope.
func (g *Guard) StreamServerInterceptor(rules Rules) grpc.StreamServerInterceptor {
	return func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		rule := rules.of(info.FullMethod)
		if rule.Open {
			return handle(srv, stream)
		}
		md, _ := metadata.FromIncomingContext(stream.Context())
		a, authority, err := g.enter(stream.Context(), md.Get, Rule{}, nil)
		if err != nil {
			return refused(err)
		}
		defer a.end()
		err = handle(srv, &guardedStream{ServerStream: stream, action: a, rule: rule, authority: authority})
		return handled(a.outcome(err))
	}
}

type guardedStream struct {
	grpc.ServerStream
	action    *action
	rule      Rule
	authority Authority
}

func (s *guardedStream) Context() context.Context { return With(s.action.ctx, s.authority) }

func (s *guardedStream) RecvMsg(m any) error {
	if err := s.unlessCut(func() error { return s.ServerStream.RecvMsg(m) }); err != nil {
		return err
	}
	return refused(s.rule.check(s.action.ctx, s.authority, m))
}

func (s *guardedStream) SendMsg(m any) error {
	return s.unlessCut(func() error { return s.ServerStream.SendMsg(m) })
}

// unlessCut makes a transfer, and waits for it no longer than the action may go on: a
// former leader that neither sends nor reads must not keep its successor waiting.
// What is left behind ends with the stream, when the handler returns.
func (s *guardedStream) unlessCut(transfer func() error) error {
	if stale := s.action.overtaken(); stale != nil {
		return &refusal{stale}
	}
	done := make(chan error, 1)
	go func() { done <- transfer() }()
	var err error
	select {
	case err = <-done:
	case <-s.action.ctx.Done():
		if s.action.overtaken() == nil {
			err = <-done // its caller is gone: it fails by itself
		}
	}
	if stale := s.action.overtaken(); stale != nil {
		return &refusal{stale}
	}
	return err
}

// enter begins the action of a call, which must be ended. values gives all values of a header.
func (g *Guard) enter(ctx context.Context, values func(header string) []string, rule Rule, req any) (a *action, by Authority, err error) {
	if by, err = g.authenticate(ctx, values); err == nil {
		err = rule.check(ctx, by, req)
	}
	if err == nil {
		a, err = g.begin(ctx, by.Scope, by.Fence)
	}
	return a, by, err
}

// authenticate is the authority that a call really has: with a verifier what the
// registry signed, without one what the call says.
func (g *Guard) authenticate(ctx context.Context, values func(header string) []string) (Authority, error) {
	a, err := parse(values)
	switch believed := g.o.Verifier == nil; {
	case err != nil:
		return Authority{}, err
	case believed && a.Scope == "":
		return Authority{}, missing(ScopeHeader)
	case believed && a.Fence == 0:
		return Authority{}, missing(FenceHeader)
	case believed:
		a.Token = "" // nobody has looked at it
		return a, nil
	case a.Token == "":
		return Authority{}, missing(TokenHeader)
	}
	signed, err := g.o.Verifier(ctx, a.Token)
	if errors.As(err, new(*NotReadyError)) {
		return Authority{}, err
	}
	if err := cmp.Or(err, Check(signed.Scope, signed.Fence)); err != nil {
		return Authority{}, refuse(reasonToken, TokenHeader, "%v", err)
	}
	// No header may say otherwise: whoever altered it meant something by it.
	signed.Token = a.Token
	said, meant := a.headers(), signed.headers()
	for _, h := range headers {
		if said[h] != "" && said[h] != meant[h] {
			return Authority{}, refuse(reasonToken, h, "it is %q, and %q in the token beside it", said[h], meant[h])
		}
	}
	return signed, nil
}

// check refuses a request that acts on another scope than the authority's.
func (r *Rule) check(ctx context.Context, a Authority, req any) error {
	if r.Scope == nil {
		return nil
	}
	want, err := r.Scope(ctx, req)
	if err == nil && want != a.Scope {
		err = refuse(reasonScope, ScopeHeader, "a leader of %q may not act on %q", a.Scope, want)
	}
	return err
}

// refused is how a gRPC server returns what the guard refused. An error of Rule.Scope
// stays as it came.
func refused(err error) error {
	if reasonFor(err) != "" {
		return &refusal{err}
	}
	return err
}

// handled is how a gRPC server returns the error of a handler: as it came, but a
// refusal of a stale leader, its own or one from the database it asked, as one.
func handled(err error) error {
	if _, ok := status.FromError(err); !ok && errors.As(err, new(*core.StaleError)) {
		return &refusal{err}
	}
	return err
}
