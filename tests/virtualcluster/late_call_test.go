package virtualcluster_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
)

type borrowedConn struct{ client.Conn }

func (borrowedConn) Close() error { return nil }

// lateContext stalls a job's call at its start, where it asks for the deadline.
type lateContext struct {
	context.Context
	stalled *atomic.Bool
}

func (c lateContext) Deadline() (time.Time, bool) {
	if !c.stalled.Swap(true) {
		time.Sleep(50 * time.Millisecond)
	}
	return c.Context.Deadline()
}

func TestACallThatStartsAfterItsTimeoutMakesItsFirstTry(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster, scope, held := leadershiptest.Start(t, leadershiptest.Options{}), client.Scope{ID: "report"}, make(chan struct{})
		leader, relay := cluster.Member(client.Options{MemberID: "leader"}), cluster.Member(client.Options{MemberID: "far"})
		go func() {
			_ = leader.Lock(t.Context(), scope, func(ctx context.Context, _ client.Token) error { close(held); <-ctx.Done(); return nil })
		}()
		<-held
		job, ctx := jobThrough(t, borrowedConn{relay}, scope, time.Second), lateContext{t.Context(), new(atomic.Bool)}
		defer job.Client.Close()
		job.Work.Key, job.Waited = "v1", 2*time.Second
		_, err := job.Run(ctx)
		if late, ok := errors.AsType[*supervisor.NotElected](err); !ok || late.Why.Leader != "leader" || !ctx.stalled.Load() {
			t.Errorf("got %v, and the call was stalled: %v; want a timeout that names the leader", err, ctx.stalled.Load())
		}
	})
}
