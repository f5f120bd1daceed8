package shards_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// A gateway calls one set for each tenant. It also owns their shards, so its lease depends on the same connections.
type gateway struct {
	*client.Client
	t *testing.T
}

func gatewayOptions() client.Options {
	return client.Options{MemberID: "gateway", Address: "gateway:80", Clock: virtual.Clock[core.Time]{}, Witness: client.NoWitness, Logger: slog.New(slog.DiscardHandler)}
}

func gatewayOn(t *testing.T, cluster *testcluster.Cluster, tenants int) gateway {
	return startGateway(t, cluster.Connect("gateway", testcluster.Certificate(cluster.Authority.IssueMember("gateway")), gatewayOptions()), tenants)
}

func startGateway(t *testing.T, c *client.Client, tenants int) gateway {
	var scopes []client.Scope
	for n := range tenants {
		scopes = append(scopes, client.Scope{ID: fmt.Sprintf("shard/tenant-%d/0000", n)})
	}
	if err := c.Declare(t.Context(), scopes...); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = c.Run(t.Context(), []client.Scope{{Kind: core.KindShard}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
	}()
	time.Sleep(5 * time.Second)
	return gateway{c, t}
}

// call opens a tenant's set, and gives it a second to find an owner.
func (g gateway) call(tenant int) (*shards.Set, error) {
	ctx, cancel := context.WithTimeout(g.t.Context(), time.Second)
	defer cancel()
	set, err := shards.Open(ctx, g.Client, fmt.Sprint("tenant-", tenant), 1)
	if err == nil {
		_, err = set.Owner(ctx, "key")
	}
	return set, err
}

func (g gateway) follow(tenants int) (sets []*shards.Set) {
	for n := range tenants {
		set, err := g.call(n)
		if err != nil {
			g.t.Fatalf("set number %d: %v", n+1, err)
		}
		sets = append(sets, set)
	}
	return sets
}

func TestAGatewayFollowsAThousandSets(t *testing.T) {
	tenants := 1000
	if testing.Short() {
		tenants = 310 // more than one connection to each node can carry
	}
	virtual.Run(t, "cluster", func(t *testing.T) {
		cluster := testcluster.Start(t, testcluster.Options{Latency: 100 * time.Microsecond})
		g := gatewayOn(t, cluster, tenants)
		sets := g.follow(tenants)
		cluster.Restart("node-1", "node-2", "node-3")
		time.Sleep(3 * time.Second)
		g.wantCordonsSeen(cluster, sets)
	})
	virtual.Run(t, "direct", func(t *testing.T) {
		started, err := direct.Start(t.Context(), direct.Options{Store: "memory", Open: memstore.New(true).Link(100 * time.Microsecond).Open, Member: gatewayOptions()})
		if err != nil {
			t.Fatal(err)
		}
		defer started.Client.Close()
		startGateway(t, started.Client, tenants).follow(tenants)
	})
}

// wantCordonsSeen cordons all shards, and waits until every set has noticed.
func (g gateway) wantCordonsSeen(cluster *testcluster.Cluster, sets []*shards.Set) {
	request := &controlpb.CordonScopesRequest{}
	for _, set := range sets {
		request.Scopes = append(request.Scopes, set.Scope(0))
	}
	if _, err := controlpb.NewLeadershipScopeCordonServiceClient(cluster.Operator).CordonScopes(g.t.Context(), request); err != nil {
		g.t.Fatal(err)
	}
	for _, set := range sets {
		cluster.Await("the cordon of "+set.Scope(0), func() bool {
			_, err := set.Owner(g.t.Context(), "key")
			return errors.Is(err, route.ErrCordoned)
		})
	}
}

func TestAClosedSetLeavesNothingRunning(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const rounds = 120
		g := gatewayOn(t, testcluster.Start(t, testcluster.Options{}), 1)
		before := runtime.NumGoroutine()
		for range rounds {
			set := g.follow(1)[0]
			if err := errors.Join(set.Close(), set.Close()); err != nil {
				t.Fatal(err)
			}
			if _, err := set.Owner(t.Context(), "key"); !errors.Is(err, shards.ErrClosed) {
				t.Fatalf("a closed set returns %v", err)
			}
		}
		if time.Sleep(time.Second); runtime.NumGoroutine() > before+rounds/2 {
			t.Errorf("the goroutines have grown from %d to %d", before, runtime.NumGoroutine())
		}
	})
}

func TestASetBeyondALimitNamesItAndWaitsForRoom(t *testing.T) {
	for setting, configure := range map[string]func(*config.Config){
		"streams.max":             func(c *config.Config) { c.Streams.Max = 3 },
		"limits.streamsPerCaller": func(c *config.Config) { c.Limits.StreamsPerCaller, c.Limits.MemberFactor = 3, 1 },
	} {
		virtual.Run(t, setting, func(t *testing.T) {
			g := gatewayOn(t, testcluster.Start(t, testcluster.Options{Configure: configure}), 1)
			first, err := g.call(0)
			last := first
			for n := 0; err == nil && n < 9; n++ {
				last, err = g.call(0)
			}
			if err == nil || !strings.Contains(err.Error(), setting) {
				t.Fatalf("got %v", err)
			}
			t.Log(err)
			_ = first.Close()
			if _, err := last.Owner(t.Context(), "key"); err != nil {
				t.Errorf("after another set was closed: %v", err)
			}
		})
	}
}
