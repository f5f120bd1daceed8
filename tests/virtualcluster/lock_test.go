package virtualcluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
)

func TestLocksExcludeEachOtherWithinAndBetweenProcesses(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster := leadershiptest.Start(t, leadershiptest.Options{})
		clients := []*client.Client{cluster.Member(client.Options{MemberID: "a"}), cluster.Member(client.Options{MemberID: "b"})}
		var callers sync.WaitGroup
		var inside, calls atomic.Int64
		var fence atomic.Uint64
		for i := range 20 {
			callers.Go(func() {
				want := fmt.Errorf("call %d", i)
				got := clients[i%2].Lock(t.Context(), client.Scope{ID: "account"}, func(_ context.Context, token client.Token) error {
					defer inside.Add(-1)
					if calls.Add(1); inside.Add(1) > 1 || fence.Swap(token.Fence) >= token.Fence {
						t.Errorf("call %d overlaps with another, or has no higher fence", i)
					}
					<-time.After(time.Second / 10)
					return want
				})
				if !errors.Is(got, want) {
					t.Errorf("got %v, want %v", got, want)
				}
			})
		}
		if callers.Wait(); calls.Load() != 20 {
			t.Errorf("20 locks made %d calls", calls.Load())
		}
	})
}

func TestALockThatIsNotGrantedSaysWhy(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster := leadershiptest.Start(t, leadershiptest.Options{})
		own, other := cluster.Member(client.Options{MemberID: "a"}), cluster.Member(client.Options{MemberID: "b"})
		scope, try, errCalled := client.Scope{ID: "account"}, client.Scope{ID: "account", NoWait: true}, errors.New("called")
		want := func(want error, c *client.Client, scope client.Scope) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if got := c.Lock(ctx, scope, func(context.Context, client.Token) error { return errCalled }); !errors.Is(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
		err := own.Lock(t.Context(), scope, func(context.Context, client.Token) error {
			for _, c := range []*client.Client{own, other} {
				want(client.ErrBusy, c, try)
				want(context.DeadlineExceeded, c, scope)
			}
			return nil
		})
		want(errCalled, other, try)
		want(errCalled, own, try)
		if err := errors.Join(err, own.Close()); err != nil {
			t.Fatal(err)
		}
		want(client.ErrClosed, own, scope)
	})
}

func TestAShortLockInAPoolTakesOneElection(t *testing.T) {
	type work = func(context.Context, client.Token) error
	for name, lock := range map[string]func(*client.Client, context.Context, client.Scope, work) error{
		"Lock": (*client.Client).Lock,
		"Run": func(c *client.Client, ctx context.Context, scope client.Scope, f work) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			return c.Run(ctx, []client.Scope{scope}, func(ctx context.Context, t client.Token) error { defer cancel(); return f(ctx, t) })
		},
	} {
		virtual.Test(t, func(t *testing.T) {
			c := leadershiptest.Start(t, leadershiptest.Options{}).Member(client.Options{MemberID: "billing"})
			fenceOf := func(scope string) (fence uint64) {
				if err := lock(c, t.Context(), client.Scope{ID: scope}, func(_ context.Context, t client.Token) error { fence = t.Fence; return nil }); err != nil {
					t.Error(err)
				}
				return fence
			}
			before := fenceOf("before") // every election takes the next fence
			var pool sync.WaitGroup
			for w := range 100 {
				pool.Go(func() {
					for n := range 3 {
						fenceOf(fmt.Sprint("a/", w, "/", n))
					}
				})
			}
			pool.Wait()
			<-time.After(time.Second)
			if elections := fenceOf("after") - before - 1; elections != 300 {
				t.Errorf("300 calls of %s took %d elections", name, elections)
			}
		})
	}
}
