package virtualcluster_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func failJoins(code codes.Code) func(string) error {
	return func(method string) error {
		if method == "JoinShards" {
			return status.Error(code, "injected")
		}
		return nil
	}
}

func countGains(n *atomic.Int64) shards.Callbacks {
	return shards.Callbacks{Gained: func(context.Context, int, client.Token) error { n.Add(1); return nil }}
}

func TestNoShardOpensBeforeItsSessionHasJoined(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, tap := newScenario(t, testcluster.Options{}), newCallTap()
		m := tap.member(c, client.Options{MemberID: "a"})
		set := must(shards.Open(t.Context(), m, "orders", 2))
		var gained atomic.Int64
		tap.reset(failJoins(codes.Unavailable))
		go func() { _ = set.Run(t.Context(), countGains(&gained)) }()
		for session := range int64(2) {
			c.Await("both grants", func() bool { return len(m.Held()) == 2 })
			if time.Sleep(time.Second); gained.Load() != 2*session {
				t.Fatalf("session %d has opened shards without joining", session+1)
			}
			tap.reset(nil)
			c.Await("both shards", func() bool { return gained.Load() == 2*session+2 })
			tap.reset(failJoins(codes.Unavailable))
			c.Cut("a")
			time.Sleep(10 * time.Second)
			c.Heal("a")
		}
	})
}

func TestOnNodesThatRecordNoCountsTheDeclaredShardsDecide(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, tap := newScenario(t, testcluster.Options{}), newCallTap()
		declare := func(first, second string) {
			must(c.Registry().DeclareScopes(t.Context(), &controlpb.DeclareScopesRequest{Scopes: []*controlpb.ScopeSpec{{Id: first}, {Id: second}}}))
		}
		declare("shard/orders/0000", "shard/orders/0001")
		tap.reset(failJoins(codes.Unimplemented))
		set, ended := must(shards.Open(t.Context(), tap.member(c, client.Options{MemberID: "a"}), "orders", 2)), make(chan error, 1)
		var gained atomic.Int64
		go func() { ended <- set.Run(t.Context(), countGains(&gained)) }()
		c.Await("both shards", func() bool { return gained.Load() == 2 })
		c.Cut("a")
		time.Sleep(10 * time.Second)
		declare("shard/orders/0002", "shard/orders/0003")
		c.Heal("a")
		c.Await("the end of Run", func() bool { return len(ended) > 0 })
		if err := <-ended; !strings.Contains(fmt.Sprint(err), "now has 4 shards") || gained.Load() != 2 {
			t.Errorf("the worker has opened %d more shards, and ended with %v", gained.Load()-2, err)
		}
	})
}
