package leadershiptest_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/base/backoff"
	"github.com/omnirelay/leadership/internal/base/virtual"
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

func TestATimeoutNamesTheLeaderOfAFarCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster, scope, held := leadershiptest.Start(t, leadershiptest.Options{}), client.Scope{ID: "report"}, make(chan struct{})
		leader, relay := cluster.Member(client.Options{MemberID: "leader"}), cluster.Member(client.Options{MemberID: "far"})
		go func() {
			_ = leader.Lock(t.Context(), scope, func(ctx context.Context, _ client.Token) error { close(held); <-ctx.Done(); return nil })
		}()
		<-held
		for timeout := time.Second; timeout < 2*time.Second; timeout += 100 * time.Millisecond {
			c, err := client.New(client.Options{
				MemberID: "far", TTL: time.Minute, Endpoints: []string{"far:1"}, OnlyEndpoints: true, Witness: client.NoWitness,
				Clock: virtual.Clock[core.Time]{}, Logger: slog.New(slog.DiscardHandler),
				Dial: func(string) (client.Conn, error) { return farConn{relay}, nil },
			})
			if err != nil {
				t.Fatal(err)
			}
			job := supervisor.Job{Client: c, Scope: scope, TTL: time.Minute, Margin: time.Second, Grace: time.Second, StopWithin: time.Second, WaitFor: timeout}
			_, err = job.Run(t.Context())
			if late, ok := errors.AsType[*supervisor.NotElected](err); !ok || late.Why.Leader != "leader" {
				t.Errorf("after %v: %v", timeout, err)
			}
			c.Close()
		}
	})
}
