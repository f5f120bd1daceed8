package virtualcluster_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestShardsAndDeclaredScopesAreLedAgainAfterTheStoreCameBackEmpty(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		db, ctx := memstore.New(true), t.Context()
		open := func(member string) *client.Client {
			c := must(direct.Open(ctx, "memory", func(ctx context.Context, d stores.DirectOptions) (*stores.Log, error) {
				return db.Link(time.Millisecond).Open(ctx, d.Logger)
			}, "", client.Options{MemberID: member, Clock: virtual.Clock[core.Time]{}, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness}))
			t.Cleanup(func() { _ = c.Close() })
			return c
		}
		work := func(c *client.Client) {
			set := must(shards.Open(ctx, c, "orders", 8))
			go func() { _ = set.Run(ctx, shards.Callbacks{}) }()
			time.Sleep(time.Second)
		}
		first, second, tenants := open("orders"), open("orders"), open("tenants")
		work(first)
		work(second) // it finds all shards declared
		_ = first.Close()
		if err := tenants.Declare(ctx, client.Scope{ID: "tenant/a", Kind: "tenant"}); err != nil {
			t.Fatal(err)
		}
		go func() {
			_ = tenants.Run(ctx, []client.Scope{{Kind: "tenant"}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
		}()
		time.Sleep(time.Second)
		for range 2 {
			db.Restart(&store.Memory{})
			if time.Sleep(20 * time.Second); len(second.Held()) != 8 || len(tenants.Held()) != 1 {
				t.Fatalf("%d of 8 shards and %d of 1 declared scopes are led", len(second.Held()), len(tenants.Held()))
			}
		}
	})
}
