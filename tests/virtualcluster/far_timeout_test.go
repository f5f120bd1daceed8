package virtualcluster_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
)

// farConn takes 200 ms for a call, and 800 ms to open a stream.
type farConn struct{ client.Conn }

func (f farConn) Invoke(ctx context.Context, method string, args, reply any, o ...grpc.CallOption) error {
	backoff.Sleep(ctx, 200*time.Millisecond)
	return f.Conn.Invoke(ctx, method, args, reply, o...)
}

func (f farConn) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, o ...grpc.CallOption) (grpc.ClientStream, error) {
	backoff.Sleep(ctx, 800*time.Millisecond)
	return f.Conn.NewStream(ctx, d, method, o...)
}

func (farConn) Close() error { return nil }

// refusedConn leads to a port on which nothing listens.
type refusedConn struct{}

var errConnectionRefused = status.Error(codes.Unavailable, "connection refused")

func (refusedConn) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return errConnectionRefused
}

func (refusedConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errConnectionRefused
}

func (refusedConn) Close() error { return nil }

// jobThrough returns a job with a new client, which the caller must close.
func jobThrough(t *testing.T, conn client.Conn, scope client.Scope, timeout time.Duration) supervisor.Job {
	c, err := client.New(client.Options{
		MemberID: "far", TTL: time.Minute, Endpoints: []string{"far:1"}, OnlyEndpoints: true, Witness: client.NoWitness,
		Clock: virtual.Clock[core.Time]{}, Logger: slog.New(slog.DiscardHandler),
		Dial: func(string) (client.Conn, error) { return conn, nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return supervisor.Job{Client: c, Work: client.Job{Scope: scope}, TTL: time.Minute, Margin: time.Second, Grace: time.Second, StopWithin: time.Second, WaitFor: timeout}
}

func TestAStoppedClusterGetsNoOvertime(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for _, key := range []string{"", "v1"} {
			for _, timeout := range []time.Duration{10 * time.Millisecond, 300 * time.Millisecond, 500 * time.Millisecond} {
				job, began := jobThrough(t, refusedConn{}, client.Scope{ID: "report"}, timeout), time.Now()
				job.Work.Key = key
				_, err := job.Run(t.Context())
				late, ok := errors.AsType[*supervisor.NotElected](err)
				if took := time.Since(began); !ok || late.Why.Obstacle != client.Unreachable || took >= timeout+500*time.Millisecond {
					t.Errorf("key %q with a timeout of %v: %v after %v", key, timeout, err, took)
				}
				job.Client.Close()
			}
		}
	})
}

func TestATimeoutNamesTheLeaderOfAFarCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster, scope, held := leadershiptest.Start(t, leadershiptest.Options{}), client.Scope{ID: "report"}, make(chan struct{})
		leader, relay := cluster.Member(client.Options{MemberID: "leader"}), cluster.Member(client.Options{MemberID: "far"})
		go func() {
			_ = leader.Lock(t.Context(), scope, func(ctx context.Context, _ client.Token) error { close(held); <-ctx.Done(); return nil })
		}()
		<-held
		for timeout := time.Second; timeout < 2*time.Second; timeout += 100 * time.Millisecond {
			job := jobThrough(t, farConn{relay}, scope, timeout)
			_, err := job.Run(t.Context())
			if late, ok := errors.AsType[*supervisor.NotElected](err); !ok || late.Why.Leader != "leader" {
				t.Errorf("after %v: %v", timeout, err)
			}
			job.Client.Close()
		}
	})
}
