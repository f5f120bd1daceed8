package virtualcluster_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// limitScopes reloads the nodes with another limits.scopesPerMember.
func (s scenario) limitScopes(limit int) {
	for _, n := range s.Nodes {
		n.Config.Limits.ScopesPerMember = limit
		if err := n.Node.Reload(&n.Config); err != nil {
			s.t.Fatal(err)
		}
	}
}

// lose retires a scope without the service's checks, as a node of an earlier release does.
func (s scenario) lose(scope string) {
	retire := &logpb.Command{RequestId: rand.Text(), Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{scope}}}}
	host := s.Nodes[0].Host()
	host.View(func(g *registry.Registry, _ replica.Status) { retire.Base = g.Revision() })
	must(host.Do(s.t.Context(), retire))
}

func declaredShards(t *testing.T, m *client.Client, name string) (n uint32) {
	answer := must(controlpb.NewLeadershipShardServiceClient(m).SummarizeShards(t.Context(), &controlpb.SummarizeShardsRequest{Name: name}))
	for _, r := range answer.GetSummary().GetRanges() {
		n += r.GetLast() + 1 - r.GetFirst()
	}
	return n
}

func TestTheShardsOfARunningWorkerCannotBeRetired(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newScenario(t, testcluster.Options{})
		m := c.Member(client.Options{MemberID: "a"})
		set := must(shards.Open(t.Context(), m, "orders", 2))
		retire := func(id string, scopes ...string) error {
			_, err := c.Registry().RetireScopes(t.Context(), &controlpb.RetireScopesRequest{RequestId: id, Scopes: scopes})
			return err
		}
		for _, id := range []string{"other", set.Scope(0), set.Scope(1), "shard/orders/0007"} {
			must(c.Registry().DeclareScopes(t.Context(), &controlpb.DeclareScopesRequest{Scopes: []*controlpb.ScopeSpec{{Id: id}}}))
		}
		c.must(nil, retire("early", set.Scope(0)))
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = set.Run(ctx, shards.Callbacks{}) }()
		c.Await("a worker that has joined", func() bool {
			answer := must(controlpb.NewLeadershipShardServiceClient(m).SummarizeShards(ctx, &controlpb.SummarizeShardsRequest{Name: "orders"}))
			return len(answer.GetSummary().GetWorkers()) > 0
		})

		err := retire("refused", "other", "shard/orders/0007", set.Scope(1))
		if client.Reason(err) != string(core.CodeConflict) || !strings.Contains(err.Error(), "of member a still serves the set orders; stop all its workers") {
			t.Fatalf("retiring a served shard: %v", err)
		}
		c.must(nil, retire("early", set.Scope(0))) // a retry is answered, and not executed again
		c.must(nil, retire("strays", "other", "shard/orders/0007"))
		c.AwaitLeader(set.Scope(0), m)
		c.AwaitLeader(set.Scope(1), m)

		stop()
		c.Await("the retirement of a stopped set", func() bool { return retire("refused", set.Scope(0), set.Scope(1)) == nil })
	})
}

func TestASetBeyondTheQuotaIsRefusedBeforeAnyShardIsDeclared(t *testing.T) {
	const quota = 600 // more than one command declares
	for name, declare := range map[string]func(context.Context, *client.Client) error{
		"Run": func(ctx context.Context, m *client.Client) error {
			return must(shards.Open(ctx, m, "large", quota-1)).Run(ctx, shards.Callbacks{})
		},
		"JoinShards": func(ctx context.Context, m *client.Client) error {
			_, err := controlpb.NewLeadershipShardServiceClient(m).JoinShards(ctx, &controlpb.JoinShardsRequest{Name: "large", Count: quota - 1})
			return err
		},
		"JoinShards with a session": func(ctx context.Context, m *client.Client) error {
			request := &controlpb.JoinShardsRequest{Name: "large", Count: quota - 1, Session: uint64(m.LatestSession())}
			_, err := controlpb.NewLeadershipShardServiceClient(m).JoinShards(ctx, request)
			return err
		},
		"DeclareShards without labels": func(ctx context.Context, m *client.Client) error {
			request := &controlpb.DeclareShardsRequest{Name: "large", Count: quota - 1, Unlabelled: true}
			_, err := controlpb.NewLeadershipShardServiceClient(m).DeclareShards(ctx, request)
			return err
		},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			c := newScenario(t, testcluster.Options{})
			c.limitScopes(quota)
			m := c.Member(client.Options{MemberID: "a"})
			runShards(t, must(shards.Open(t.Context(), m, "small", 2)))
			c.Await("the small set", func() bool { return len(m.Held()) == 2 })
			err := declare(t.Context(), m)
			if client.Reason(err) != string(core.CodeLimit) || !strings.Contains(err.Error(), "use fewer shards") || !strings.Contains(err.Error(), "limits.scopesPerMember") {
				t.Errorf("got %v", err)
			}
			if n := declaredShards(t, m, "large"); n != 0 || len(m.Held()) != 2 {
				t.Errorf("%d shards are declared, and the running worker has %d", n, len(m.Held()))
			}
		})
	}
}

// Idle scopes make room, and workers that declare through different nodes do not count a shard twice.
func TestASetThatFillsTheQuotaExactlyIsDeclared(t *testing.T) {
	const quota = 1100
	virtual.Test(t, func(t *testing.T) {
		c := newScenario(t, testcluster.Options{})
		c.limitScopes(quota)
		m := c.Member(client.Options{MemberID: "a"})
		for i := range 3 {
			must(m.Once(t.Context(), client.Scope{ID: fmt.Sprint("job/", i)}, "k", func(context.Context, client.Token) error { return nil }))
		}
		for range 6 {
			runShards(t, must(shards.Open(t.Context(), c.Member(client.Options{MemberID: "a"}), "orders", quota)))
		}
		c.Await("all shards", func() bool { return declaredShards(t, m, "orders") == quota })
	})
}

func TestAWorkerKeepsItsShardsWhenItsSetExceedsTheQuota(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newScenario(t, testcluster.Options{})
		m := c.Member(client.Options{MemberID: "a"})
		set := must(shards.Open(t.Context(), m, "orders", 4))
		var serving atomic.Int64
		go func() {
			_ = set.Run(t.Context(), shards.Callbacks{
				Gained: func(context.Context, int, client.Token) error { serving.Add(1); return nil },
				Lost:   func(context.Context, int, client.Token) { serving.Add(-1) },
			})
		}()
		renewSession := func(want int64) {
			t.Helper()
			before := m.LatestSession()
			c.Cut("a")
			time.Sleep(10 * time.Second)
			c.Heal("a")
			c.Await(fmt.Sprint(want, " shards in a new session"), func() bool { return m.LatestSession() != before && serving.Load() == want })
		}
		c.Await("all shards", func() bool { return serving.Load() == 4 })
		c.limitScopes(1)
		renewSession(4)

		c.lose(set.Scope(3))
		renewSession(3)
		later := must(shards.Open(t.Context(), c.Member(client.Options{MemberID: "a", Process: "later"}), "orders", 4))
		c.Await("the refusal of a later worker", func() bool {
			return client.Reason(later.Run(t.Context(), shards.Callbacks{})) == string(core.CodeLimit)
		})
		renewSession(3)

		c.limitScopes(4)
		renewSession(4)
	})
}
