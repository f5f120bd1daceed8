package virtualcluster_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
)

// A refusingResource answers every call with the refusal that it makes of the caller's token.
type refusingResource func(client.Token) core.StaleError

func (f refusingResource) refusal(ctx context.Context) *core.StaleError {
	token, _ := client.TokenOf(ctx)
	return new(f(token))
}

func (f refusingResource) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if r.URL.Host == "moved" {
		http.Redirect(w, r, "http://elsewhere/", http.StatusFound)
	} else {
		s := f.refusal(r.Context())
		w.Header().Set("Content-Type", wire.ProblemContentType)
		w.WriteHeader(http.StatusConflict)
		fmt.Fprintf(w, `{"code": "stale-token", "scope": %q, "fence": %d, "required": %d}`, s.Scope, s.Fence, s.Required)
	}
	response := w.Result()
	response.Request = r
	return response, nil
}

// get returns an error unless the caller receives the whole refusal.
func (f refusingResource) get(ctx context.Context, url string) error {
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	response, err := (&http.Client{Transport: client.StampRequests(f)}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if body, err := io.ReadAll(response.Body); err != nil || !strings.HasPrefix(string(body), `{"code"`) || !strings.HasSuffix(string(body), "}") {
		return errors.Join(err, fmt.Errorf("the answer is %q", body))
	}
	return nil
}

type refusedStream struct {
	grpc.ClientStream
	ctx context.Context
	err error
}

func (s refusedStream) Context() context.Context { return s.ctx }
func (refusedStream) SendMsg(any) error          { return nil }
func (refusedStream) CloseSend() error           { return nil }
func (s refusedStream) RecvMsg(any) error        { return s.err }

// call is like get, for gRPC.
func (f refusingResource) call(ctx context.Context, stream bool) error {
	refusal := f.refusal(ctx)
	conn, err := grpc.NewClient("passthrough:resource", append(client.StampCalls(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }),
		grpc.WithChainUnaryInterceptor(func(context.Context, string, any, any, *grpc.ClientConn, grpc.UnaryInvoker, ...grpc.CallOption) error {
			return refusal
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, _ *grpc.StreamDesc, _ *grpc.ClientConn, _ string, _ grpc.Streamer, _ ...grpc.CallOption) (grpc.ClientStream, error) {
			return refusedStream{ctx: ctx, err: refusal}, nil
		}))...)
	if err != nil {
		return err
	}
	defer conn.Close()
	if service := healthpb.NewHealthClient(conn); !stream {
		_, err = service.Check(ctx, &healthpb.HealthCheckRequest{})
	} else if events, failed := service.Watch(ctx, &healthpb.HealthCheckRequest{}); failed == nil {
		_, err = events.Recv()
	}
	if got, _ := fence.StaleFrom(err); got != refusal {
		return errors.Join(err, errors.New("the refusal was changed"))
	}
	return nil
}

func TestStampedCallsReportRefusalsOfTheirOwnLeadership(t *testing.T) {
	const unissued = 1 << 50
	ahead := refusingResource(func(t client.Token) core.StaleError {
		return core.StaleError{Scope: t.Scope, Fence: t.Fence, Required: unissued + t.Fence}
	})
	changed := func(change func(*core.StaleError)) func(context.Context) error {
		resource := refusingResource(func(t client.Token) core.StaleError { s := ahead(t); change(&s); return s })
		return func(ctx context.Context) error {
			return errors.Join(resource.get(ctx, "http://resource/"), resource.call(ctx, false), resource.call(ctx, true))
		}
	}
	members := []struct {
		id     string
		scopes int
		write  func(context.Context) error
	}{
		{"http", 100, func(ctx context.Context) error { return ahead.get(ctx, "http://resource/") }},
		{"stream", 1, func(ctx context.Context) error { return ahead.call(ctx, true) }},
		{"unary", 1, func(ctx context.Context) error {
			return ahead.call(client.WithLeadership(context.Background(), ctx), false)
		}},
		// The others must not be reported.
		{"redirected", 1, func(ctx context.Context) error { return ahead.get(ctx, "http://moved/") }},
		{"other-scope", 1, changed(func(s *core.StaleError) { s.Scope = "theirs" })},
		{"other-fence", 1, changed(func(s *core.StaleError) { s.Fence++ })},
		{"overtaken", 1, changed(func(s *core.StaleError) { s.Required = s.Fence + 1 })},
	}
	virtual.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var waiting atomic.Int64
		for _, m := range members {
			var scopes []client.Scope
			for n := range m.scopes {
				scopes = append(scopes, client.Scope{ID: fmt.Sprint(m.id, "/", n)})
			}
			waiting.Add(int64(m.scopes))
			member := c.Member(client.Options{MemberID: m.id, TTL: 30 * time.Second, UnsignedTokens: true})
			go func() {
				_ = member.Run(ctx, scopes, func(led context.Context, _ client.Token) error {
					if err := m.write(led); err != nil {
						t.Errorf("%s: %v", m.id, err)
					}
					waiting.Add(-1)
					if <-led.Done(); ctx.Err() == nil {
						t.Errorf("%s has lost its leadership: %v", m.id, context.Cause(led))
					}
					return nil
				})
			}()
		}
		reported := func() (recorded, listed []string) {
			for _, n := range c.Nodes {
				n.Host().View(func(g *registry.Registry, s replica.Status) {
					for _, r := range g.History().Records() {
						if s.IsRegistrar && r.Reason == registry.SplitBrainSetBack {
							recorded = append(recorded, r.MemberId)
						}
					}
					for _, r := range s.Refusals {
						listed = append(listed, r.MemberID)
					}
				})
			}
			return slices.Sorted(slices.Values(recorded)), slices.Sorted(slices.Values(listed))
		}
		c.Await("all calls", func() bool { return waiting.Load() == 0 })
		<-time.After(15 * time.Second)
		want := []string{"http", "stream", "unary"}
		if recorded, listed := reported(); !slices.Equal(recorded, want) || !slices.Equal(listed, want) {
			t.Errorf("the trail has %v, and the registrar lists %v; want %v", recorded, listed, want)
		}
		<-time.After(2*time.Minute + 15*time.Second) // two windows, which end only with keepalives
		if recorded, listed := reported(); !slices.Equal(recorded, want) || len(listed) > 0 {
			t.Errorf("after the refusals, the trail has %v, and the registrar lists %v", recorded, listed)
		}
	})
}
