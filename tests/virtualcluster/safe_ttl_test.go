package virtualcluster_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/node"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestRaiseTTLMakesTheTTLAMinimum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScenario(t, testcluster.Options{Latency: 10 * time.Millisecond})
		time.Sleep(5 * time.Second) // the nodes measure their round trips
		for _, c := range []struct {
			o      client.Options
			raised bool
		}{
			{client.Options{MemberID: "raised", TTL: core.MinTTL, RaiseTTL: true}, true},
			{client.Options{MemberID: "fixed", TTL: core.MinTTL}, false},
			{client.Options{MemberID: "long", TTL: time.Minute, RaiseTTL: true}, false},
		} {
			member := s.join(c.o, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil }, client.Scope{ID: c.o.MemberID})
			s.AwaitLeader(c.o.MemberID, member)
			answer, err := s.Registry().ListSessions(t.Context(), &controlpb.ListSessionsRequest{Linearizable: true})
			s.must(nil, err)
			own := slices.DeleteFunc(answer.GetSessions(), func(s *controlpb.Session) bool { return s.GetMemberId() != c.o.MemberID })
			if len(own) != 1 {
				t.Fatalf("%s has the sessions %v, want one", c.o.MemberID, own)
			}
			ttl := time.Duration(own[0].GetTtlMs()) * time.Millisecond
			if ttl < c.o.TTL || (ttl > c.o.TTL) != c.raised {
				t.Errorf("%s asked for %v and has %v", c.o.MemberID, c.o.TTL, ttl)
			}
			// What remains of a lease depends on the time since its last renewal, so take the most of many readings.
			var longest time.Duration
			for range 100 {
				for _, held := range member.Held() {
					longest = max(longest, held.Remaining)
				}
				time.Sleep(7 * time.Millisecond)
			}
			if longest == 0 || longest > ttl || c.raised && longest <= c.o.TTL {
				t.Errorf("%s has a lease of %v under a TTL of %v", c.o.MemberID, longest, ttl)
			}
		}
	})
}

func TestAnUnsetTTLOutlastsTheRegistrarOfAnExternalStoreWithinTheSLA(t *testing.T) {
	path := filepath.Join(t.TempDir(), "leaderd.yaml")
	if err := os.WriteFile(path, []byte("mesh: {leadership: {registry: {store: etcd}}}"), 0o600); err != nil {
		t.Fatal(err)
	}
	defaults, _ := config.Load(path, nil) // it is incomplete, but has the timing of etcd, PostgreSQL and Redis
	if defaults.ElectionTimeout == config.Default().ElectionTimeout {
		t.Fatal("the configuration has the timing of Raft")
	}
	synctest.Test(t, func(t *testing.T) {
		db := memstore.New(false)
		s := newScenario(t, testcluster.Options{
			Configure: func(c *config.Config) {
				c.Registry.Store, c.Registry.Etcd.Endpoints = config.StoreEtcd, []string{"http://127.0.0.1:1"}
				c.HeartbeatInterval, c.ElectionTimeout = defaults.HeartbeatInterval, defaults.ElectionTimeout
			},
			OpenStore: func(ctx context.Context, _ *config.Config, _ *slog.Logger) (node.Store, error) {
				return stores.Open(ctx, db.Link(time.Millisecond), testcluster.ID)
			},
		})
		leader := s.join(client.Options{MemberID: "leader"}, s.stopsIn(0), client.Scope{ID: "work"})
		first := s.AwaitLeader("work", leader)
		standby := s.join(client.Options{MemberID: "standby"}, s.stopsIn(0), client.Scope{ID: "work"})
		for range 10 {
			registrar := s.Nodes[slices.IndexFunc(s.Nodes, func(n *testcluster.Machine) bool { return n.Name == s.Registrar() })]
			registrar.Kill()
			time.Sleep(10 * time.Second)
			registrar.Start()
			time.Sleep(10*time.Second + 130*time.Millisecond) // another moment between two renewals
		}
		if now, holds := leader.Holds("work"); !holds || now.Fence != first.Fence {
			t.Fatalf("the leader of fence %d now has %v", first.Fence, now)
		}
		s.Pause("leader")
		if !happensWithin(5*time.Second, func() bool { _, holds := standby.Holds("work"); return holds }) {
			t.Error("the paused leader was not replaced within five seconds")
		}
	})
}
