package virtualcluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

type leaderWork = func(context.Context, client.Token) error

func useLock(ctx context.Context, c *client.Client, scope client.Scope, f leaderWork) {
	_ = c.Lock(ctx, scope, f)
}

func useJob(ctx context.Context, c *client.Client, scope client.Scope, f leaderWork) {
	_, _ = c.Once(ctx, scope, "key", f)
}

func useService(ctx context.Context, c *client.Client, scope client.Scope, f leaderWork) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	_ = c.Run(ctx, []client.Scope{scope}, func(ctx context.Context, t client.Token) error { defer stop(); return f(ctx, t) })
}

// The work of 100 scopes ends during a cut that outlasts the lease. The last one goes on until its lease ends, and must alert.
func TestWorkThatEndedInTimeLeavesItsScopeIdleAfterAnOutage(t *testing.T) {
	const count, ttl = 100, 5 * time.Second
	majority := []string{"node-1", "node-2"}
	for name, tc := range map[string]struct {
		use    func(context.Context, *client.Client, client.Scope, leaderWork)
		cut    []string
		works  time.Duration // before the cut; a holder begins to campaign after half a second
		result error
	}{
		"short locks":    {use: useLock, cut: majority},
		"long locks":     {use: useLock, cut: majority, works: time.Second, result: errors.ErrUnsupported},
		"services":       {use: useService, cut: majority, works: time.Second},
		"jobs":           {use: useJob, cut: majority},
		"failed jobs":    {use: useJob, cut: majority, result: errors.ErrUnsupported},
		"jobs cut off":   {use: useJob, cut: []string{"m"}},
		"all nodes away": {use: useLock, cut: append([]string{"node-3"}, majority...)},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				cluster := leadershiptest.Start(t, leadershiptest.Options{})
				c, isCut := cluster.Member(client.Options{MemberID: "m", TTL: ttl}), make(chan struct{})
				var begun, calls sync.WaitGroup
				begun.Add(count + 1)
				for i := range count {
					calls.Go(func() {
						tc.use(t.Context(), c, client.Scope{ID: fmt.Sprint("done/", i)}, func(context.Context, client.Token) error { begun.Done(); <-isCut; return tc.result })
					})
				}
				calls.Go(func() {
					tc.use(t.Context(), c, client.Scope{ID: "cut-short"}, func(ctx context.Context, _ client.Token) error { begun.Done(); <-ctx.Done(); return ctx.Err() })
				})
				begun.Wait()
				<-time.After(tc.works)
				for _, name := range tc.cut {
					cluster.Cut(name)
				}
				close(isCut)
				<-time.After(6 * ttl)
				for _, name := range tc.cut {
					cluster.Heal(name)
				}
				calls.Wait()
				<-time.After(3 * ttl)
				wantOnlyUnserved(t, cluster, count+1, "cut-short")
			})
		})
	}
}

func wantOnlyUnserved(t *testing.T, cluster *leadershiptest.Cluster, scopes int, unserved string) {
	t.Helper()
	list, err := cluster.Registry().ListScopes(t.Context(), &controlpb.ListScopesRequest{})
	if err != nil || len(list.GetScopes()) != scopes {
		t.Fatalf("%d scopes are listed: %v", len(list.GetScopes()), err)
	}
	for _, s := range list.GetScopes() {
		if s.GetIdle() == (s.GetId() == unserved) {
			t.Fatalf("%s is idle: %v", s.GetId(), s.GetIdle())
		}
	}
}
