package virtualcluster_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/internal/base/jobcall"
	"github.com/omnirelay/leadership/internal/base/overtime"
	"github.com/omnirelay/leadership/internal/base/virtual"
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
		job.Key = "v1"
		_, err := job.Run(jobcall.WithSpent(ctx, 2*time.Second))
		if late, ok := errors.AsType[*supervisor.NotElected](err); !ok || late.Why.Leader != "leader" || !ctx.stalled.Load() {
			t.Errorf("got %v, and the call was stalled: %v; want a timeout that names the leader", err, ctx.stalled.Load())
		}
	})
}

func TestACallMayWinBeforeItHasBegunButNotBeforeItsPeriod(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := leadershiptest.Start(t, leadershiptest.Options{}).Member(client.Options{MemberID: "early"})
		if !overtime.EndWait(c, "report") {
			t.Error("a call that has not begun gets no overtime")
		}
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute - 2*time.Second)))
		done := make(chan error)
		go func() {
			_, err := c.OncePer(t.Context(), client.Scope{ID: "report"}, time.Minute, func(context.Context, client.Token) error { return nil })
			done <- err
		}()
		time.Sleep(time.Second)
		if overtime.EndWait(c, "report") {
			t.Error("a call that waits for its period gets overtime")
		}
		if err := <-done; err != nil || !overtime.EndWait(c, "report") {
			t.Errorf("after a call that returned %v, the next one gets no overtime", err)
		}
	})
}
