package virtualcluster_test

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func runShards(t *testing.T, set *shards.Set) {
	go func() {
		if err := set.Run(t.Context(), shards.Callbacks{}); t.Context().Err() == nil {
			t.Errorf("Run ended: %v", err)
		}
	}()
}

func TestANewSessionDoesNotListTheShards(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c, tap := newScenario(t, testcluster.Options{}), newCallTap()
		m := tap.member(c, client.Options{MemberID: "a"})
		runShards(t, must(shards.Open(t.Context(), m, "orders", 600)))
		c.Await("all shards", func() bool { return len(m.Held()) == 600 })
		must(shards.Open(t.Context(), m, "orders", 600))
		c.lose("shard/orders/0123")
		c.Cut("a")
		time.Sleep(10 * time.Second)
		c.Heal("a")
		c.Await("all shards again", func() bool { return len(m.Held()) == 600 })
		if calls, read := tap.reset(nil); read > 1000 {
			t.Errorf("the worker read %d bytes in %v", read, calls)
		}
	})
}

func TestAColdStartDeclaresEachShardAtMostOnceForEachNode(t *testing.T) {
	const workers, count = 30, 1600
	virtual.Test(t, func(t *testing.T) {
		c := newScenario(t, testcluster.Options{})
		var sets []*shards.Set
		for range workers {
			sets = append(sets, must(shards.Open(t.Context(), c.Member(client.Options{MemberID: "a"}), "orders", count)))
		}
		for _, set := range sets {
			runShards(t, set)
		}
		c.Await("all workers", func() (all bool) {
			c.Nodes[0].Host().View(func(g *registry.Registry, _ replica.Status) { all = g.LiveSessions("a") == workers })
			return all
		})
		written := 0
		for _, e := range c.Nodes[0].Disk.Synced().Entries {
			written += bytes.Count(e.Data, []byte("shardId"))
		}
		if t.Logf("%d declarations", written); written < count || written > len(c.Nodes)*count+workers {
			t.Errorf("the log has %d declarations of %d shards", written, count)
		}
	})
}

func TestOpenJudgesTheDeclaredShards(t *testing.T) {
	for declared, want := range map[string]string{
		"":                              "",
		"0001=3":                        "",
		"0000= 0001= 0002=":             "",
		"0000=3 1=3 0007=3 x=3":         "",
		"0000= 0001= 0002= x=":          "",
		"0000= 0001= 0002= 0004=":       "",
		"0001= 0002=":                   "",
		"0001=":                         "",
		"0000=3 x= 0003= 0009=5":        "",
		"0000=3 0001= 0002=many":        "",
		"0000=3 d=7 c=6 b=5 a=40":       "",
		"0000= 0001=":                   "has 2 shards, not 3",
		"0000= 0001= 2=":                "has 2 shards, not 3",
		"0000= 0001= 0002= 0003=":       "has 4 shards, not 3",
		"0000= 0001= 0002= 0004= 0005=": "has 6 shards, not 3",
		"0000= 0001=3 0002=40 0003=5":   "0002 is one of 40 shards",
	} {
		virtual.Run(t, declared, func(t *testing.T) {
			c := newScenario(t, testcluster.Options{})
			m := c.Member(client.Options{MemberID: "a"})
			specs := []*controlpb.ScopeSpec{{Id: "shard/orders2/0000"}}
			for each := range strings.FieldsSeq(declared) {
				id, count, _ := strings.Cut(each, "=")
				spec := &controlpb.ScopeSpec{Id: "shard/orders/" + id}
				if specs = append(specs, spec); count != "" {
					spec.Labels = map[string]string{"shards": count}
				}
			}
			must(c.Registry().DeclareScopes(t.Context(), &controlpb.DeclareScopesRequest{Scopes: specs}))
			set, err := shards.Open(t.Context(), m, "orders", 3)
			if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
				t.Fatalf("got %v, want %q", err, want)
			}
			if err == nil {
				runShards(t, set)
				for shard := range 3 {
					c.AwaitLeader(set.Scope(shard), m)
				}
			}
		})
	}
}

func TestShardsOutlastSlowNodes(t *testing.T) {
	for failure, opensFor := range map[string][2]time.Duration{
		"transport: authentication handshake failed: context deadline exceeded": {time.Minute, time.Minute},
		"transport: authentication handshake failed: EOF":                       {10 * time.Second, 50 * time.Second},
		"transport: authentication handshake failed: tls: bad certificate":      {0, time.Second},
		"transport: Error while dialing: connect: connection refused":           {0, time.Second},
	} {
		virtual.Run(t, failure, func(t *testing.T) {
			c, tap := newScenario(t, testcluster.Options{}), newCallTap()
			m := tap.member(c, client.Options{MemberID: "a"})
			set := must(shards.Open(t.Context(), m, "orders", 2))
			fault := func(string) error { return status.Error(codes.Unavailable, failure) }
			tap.reset(fault)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			began := time.Now()
			if _, err := shards.Open(ctx, m, "orders", 2); err == nil || time.Since(began) < opensFor[0] || time.Since(began) > opensFor[1] {
				t.Errorf("Open returned %v after %v", err, time.Since(began))
			}
			tap.reset(fault)
			if opensFor[0] < time.Minute {
				ctx, cancel := context.WithTimeout(t.Context(), opensFor[1])
				defer cancel()
				if set.Run(ctx, shards.Callbacks{}) == nil {
					t.Error("Run hides that it finds no node")
				}
				return
			}
			runShards(t, set)
			time.Sleep(time.Minute)
			if calls, _ := tap.reset(nil); calls["SummarizeShards"] > 35*len(c.Nodes) {
				t.Errorf("Run does not back off: %v", calls)
			}
			c.AwaitLeader(set.Scope(1), m)
		})
	}
}
