package client

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// rotation numbers the certificates of a client. Its node refuses those below oldest.
type rotation struct {
	current, oldest, dials atomic.Int32
	checksHandshakes       bool
}

func (r *rotation) dial(string) (Conn, error) {
	r.dials.Add(1)
	presented := r.current.Load()
	if r.checksHandshakes && presented < r.oldest.Load() {
		return answeringConn(func() error { return status.Error(codes.Unavailable, "tls: bad certificate") }), nil
	}
	return answeringConn(func() error {
		if presented < r.oldest.Load() {
			return status.Error(codes.Unauthenticated, "reconnect with a new certificate")
		}
		return nil
	}), nil
}

// connect returns a client with one endpoint, whose connection has a certificate that is no longer accepted.
func (r *rotation) connect(t *testing.T, dial Dialer) *Client {
	t.Helper()
	c, err := New(Options{Endpoints: []string{"node:1"}, OnlyEndpoints: true, Dial: dial})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := declare(t.Context(), c, "a"); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Minute)
	r.oldest.Add(1)
	return c
}

type answeringConn func() error

func (answeringConn) Close() error { return nil }

func (c answeringConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return c()
}

func (c answeringConn) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return answeredStream{ctx: ctx, err: c()}, nil
}

type answeredStream struct {
	grpc.ClientStream
	ctx context.Context
	err error
}

func (s answeredStream) Context() context.Context { return s.ctx }
func (s answeredStream) RecvMsg(any) error        { return s.err }

func TestRotationFailsNoCall(t *testing.T) {
	files := func(longer time.Duration) func(*rotation) Dialer {
		return func(r *rotation) Dialer {
			from := time.Now()
			return Dialer(r.dial).renewing(func() (_, _ time.Time) {
				return from, from.Add(time.Hour + time.Duration(r.current.Load())*longer)
			}, slog.New(slog.DiscardHandler))
		}
	}
	for name, dialer := range map[string]func(*rotation) Dialer{
		"custom dialer":              func(r *rotation) Dialer { return r.dial },
		"files with a later expiry":  files(time.Hour),
		"files with the same expiry": files(0),
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				r := &rotation{}
				c := r.connect(t, dialer(r))
				r.current.Add(1)
				if err := declare(t.Context(), c, "a"); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestRotationReachesAReopenedStream(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		r := &rotation{}
		c := r.connect(t, r.dial)
		r.current.Add(1)
		for _, want := range []codes.Code{codes.Unauthenticated, codes.OK} {
			stream, err := c.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, "")
			if err != nil {
				t.Fatal(err)
			}
			if err := stream.RecvMsg(nil); status.Code(err) != want {
				t.Errorf("got %v, want %v", err, want)
			}
		}
	})
}

func TestRotationThatIsLateCostsFewHandshakes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		r := &rotation{}
		c := r.connect(t, r.dial)
		for range 10 {
			if err := declare(t.Context(), c, "a"); status.Code(err) != codes.Unauthenticated || r.dials.Load() > 2 {
				t.Fatalf("after %d connections: %v", r.dials.Load(), err)
			}
		}
		r.current.Add(1)
		time.Sleep(time.Second)
		if err := declare(t.Context(), c, "a"); err != nil {
			t.Errorf("after the renewal: %v", err)
		}
	})
}

func TestRotationThatWasMissedIsReported(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		r := &rotation{checksHandshakes: true}
		c := r.connect(t, r.dial)
		for call := range 3 {
			if err := declare(t.Context(), c, "a"); status.Code(err) != codes.Unauthenticated {
				t.Errorf("in call %d, the failed handshake hides the node's refusal: %v", call, err)
			}
		}
		r.current.Add(1)
		if err := declare(t.Context(), c, "a"); err != nil {
			t.Errorf("after the renewal: %v", err)
		}
	})
}
