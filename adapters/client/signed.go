package client

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxSigning bounds the requests of one client under way at the same time.
const maxSigning = 4

// signer fetches signed tokens from the member's node.
type signer struct {
	*common
	link    func() linkStatus
	signing chan struct{} // one for each request
}

// signature is the signed token of one leadership. It is fetched when it is first needed: a scope under
// which no call is stamped costs nothing.
type signature struct {
	begun   sync.Once
	awaited <-chan struct{}        // closed when the first has come, or is not waited for any more
	stop    func()                 // ends the fetching; nil: it has not begun
	latest  atomic.Pointer[string] // nil: none
}

// signed returns the latest signed token; empty: there is none. The first callers wait for one, for TTL/4 at
// most. From then on there is a fresh one at half the life of the last.
func (l *leaseContext) signed() string {
	sg, s := &l.runner.signer, &l.signature
	if sg.o.UnsignedTokens {
		return ""
	}
	s.begun.Do(func() {
		ctx, cancel := context.WithCancel(sg.ctx) // not l: who was asked to hand over still makes calls
		waiting, over := context.WithTimeout(ctx, sg.ttl()/4)
		done := make(chan struct{})
		s.awaited, s.stop = waiting.Done(), func() { cancel(); <-done }
		go func() {
			defer close(done)
			defer over()
			sg.keepSigned(ctx, l, over)
		}()
	})
	if s.awaited != nil {
		<-s.awaited
	}
	if latest := s.latest.Load(); latest != nil {
		return *latest
	}
	return ""
}

// end fetches no token any more.
func (s *signature) end() {
	if s.begun.Do(func() {}); s.stop != nil {
		s.stop()
	}
}

func (sg *signer) keepSigned(ctx context.Context, l *leaseContext, fetched func()) {
	failed := 0
	for ctx.Err() == nil && Leading(l) == nil {
		pause, err := sg.signOnce(ctx, l)
		switch {
		case err == nil:
			fetched()
			failed = 0
		case status.Code(err) == codes.Unimplemented:
			sg.logger.Debug("the cluster signs no tokens", "error", err)
			return
		case ctx.Err() == nil:
			failed++
			after, _ := advice(err)
			pause = max(retryPause(minSignPause, maxSignPause, failed), min(after, maxSignPause))
			sg.logger.Warn("could not fetch a signed token", "scope", l.token.Scope, "fence", l.token.Fence, "error", err)
		}
		backoff.Sleep(ctx, pause)
	}
}

// signOnce fetches a token and returns when the next is due.
func (sg *signer) signOnce(ctx context.Context, l *leaseContext) (time.Duration, error) {
	select {
	case sg.signing <- struct{}{}:
		defer func() { <-sg.signing }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	sg.mu.Lock()
	link := sg.link()
	sg.mu.Unlock()
	if !link.attached {
		return 0, status.Error(codes.Unavailable, "not attached to a node")
	}
	ctx, cancel := context.WithTimeout(ctx, min(signWithin, sg.ttl()))
	defer cancel()
	reply, err := controlpb.NewLeadershipMemberServiceClient(link.conn).SignToken(ctx, &controlpb.SignTokenRequest{
		Session: uint64(l.token.Session), Scope: l.token.Scope, FenceToken: l.token.Fence,
	})
	if err != nil {
		return 0, err
	}
	l.signature.latest.Store(&reply.Token)
	return max(time.Until(reply.GetExpiresAt().AsTime())/2, time.Second), nil
}
