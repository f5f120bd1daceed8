package virtualcluster_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

// These tests give three nodes a setting that safety depends on, and fail if the nodes ignore it.

// startConfigured starts a cluster whose nodes run with an edited configuration.
func startConfigured(t *testing.T, edit func(*config.Config)) scenario {
	t.Helper()
	c := newScenario(t, testcluster.Options{})
	for _, n := range c.Nodes {
		edit(&n.Config)
	}
	c.Restart("node-1", "node-2", "node-3")
	c.Await("a registrar", func() bool { return c.Registrar() != "" })
	return c
}

// campaignFor makes a member campaign for a scope until the test ends.
func campaignFor(t *testing.T, member *client.Client, scope string) {
	go func() {
		_ = member.Run(t.Context(), []client.Scope{{ID: scope}}, func(ctx context.Context, _ client.Token) error {
			<-ctx.Done()
			return nil
		})
	}()
}

// With a clockDrift of 10%, a member must trust its lease for at most 90% of the TTL, and the registrar must wait for
// more than 110% of it. With the default they would use 99% and 101%.
const (
	wideDrift     core.Epsilon = 100
	configuredTTL              = 10 * time.Second
	trustedLease               = 9 * time.Second
	awaitedLease               = 11 * time.Second
)

func withWideDrift(c *config.Config) {
	c.ClockDrift, c.LeaseDuration, c.MaxElectionWindow = wideDrift, configuredTTL, time.Minute
}

// checkLongestLease reads a member's remaining lease for long enough to see it just after a renewal.
func checkLongestLease(t *testing.T, who string, remaining func() time.Duration) {
	t.Helper()
	const step = 100 * time.Millisecond
	var longest time.Duration
	for range 2 * core.KeepaliveInterval(configuredTTL) / step {
		longest = max(longest, remaining())
		time.Sleep(step)
	}
	if longest > trustedLease || longest < trustedLease-time.Second {
		t.Errorf("%s had a lease of up to %v, want just under %v", who, longest, trustedLease)
	}
}

func remainingLease(member *client.Client) func() time.Duration {
	return func() time.Duration {
		if held := member.Held(); len(held) > 0 {
			return held[0].Remaining
		}
		return 0
	}
}

func TestClockDriftDelaysTheSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConfigured(t, withWideDrift)
		alice := c.Member(client.Options{MemberID: "alice", TTL: configuredTTL, ClockDrift: wideDrift})
		bob := c.Member(client.Options{MemberID: "bob"})
		campaignFor(t, alice, "billing")
		c.AwaitLeader("billing", alice)
		c.Cut("alice")
		sent := time.Now().Add(remainingLease(alice)() - trustedLease) // the keepalive that her lease counts from
		campaignFor(t, bob, "billing")
		time.Sleep(time.Until(sent.Add(awaitedLease)))
		if _, leads := bob.Holds("billing"); leads {
			t.Errorf("bob leads within %v of alice's last keepalive", awaitedLease)
		}
		c.AwaitLeader("billing", bob)
	})
}

func TestClockDriftShortensTheLeaseOfAnSDKMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConfigured(t, withWideDrift)
		alice := c.Member(client.Options{MemberID: "alice", TTL: configuredTTL})
		campaignFor(t, alice, "billing")
		c.AwaitLeader("billing", alice)
		checkLongestLease(t, "alice", remainingLease(alice))
	})
}

func TestLeaseDurationAndClockDriftBoundTheLeaseOfAnEmbeddingProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConfigured(t, withWideDrift)
		embedded := c.Nodes[1].Node.Client()
		campaignFor(t, embedded, "billing")
		c.AwaitLeader("billing", embedded)
		checkLongestLease(t, "the embedding process", remainingLease(embedded))
	})
}

func TestLeaseDurationAndClockDriftBoundTheLeaseOfANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConfigured(t, func(c *config.Config) {
			withWideDrift(c)
			c.Enabled, c.Scopes = c.NodeID == "node-2", []config.Scope{{ID: core.GlobalControl}}
		})
		remaining := func() time.Duration {
			if now, held := c.Nodes[1].Host().Held(); len(held) > 0 {
				return held[0].Until.Sub(now)
			}
			return 0
		}
		c.Await("node-2 to lead", func() bool { return remaining() > 0 })
		checkLongestLease(t, "node-2", remaining)
	})
}

// Only a scope that asks for fast failover may get it, because its successor does not wait for the old lease.
func TestFailoverModeReachesEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConfigured(t, func(c *config.Config) {
			for _, mode := range []string{"", "lease", "fast"} {
				c.Scopes = append(c.Scopes, config.Scope{ID: "job-" + mode + "1", LedBy: config.LedByMembers, Failover: mode})
				c.Shards = append(c.Shards, config.Shard{Namespace: "ns" + mode, IDs: []string{"1"}, LedBy: config.LedByMembers, Failover: mode})
			}
		})
		fast := map[string]bool{
			"job-1": false, "job-lease1": false, "job-fast1": true,
			"shard/ns/1": false, "shard/nslease/1": false, "shard/nsfast/1": true,
		}
		for _, n := range c.Nodes {
			for id, want := range fast {
				var s registry.ScopeStatus
				c.Await(fmt.Sprintf("%s to know %s", n.Name, id), func() (declared bool) {
					n.Host().View(func(g *registry.Registry, _ replica.Status) { s, declared = g.Scope(id) })
					return declared
				})
				if got := s.Spec.Failover == logpb.ScopeSpec_FAILOVER_FAST; got != want {
					t.Errorf("%s has %v for %s", n.Name, s.Spec.Failover, id)
				}
			}
		}
	})
}

// Nodes that wait to be added must never bootstrap a cluster, even if all their peers are waiting too.
func TestJoinKeepsEmptyNodesFromBootstrapping(t *testing.T) {
	for _, join := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := newScenario(t, testcluster.Options{})
			testcluster.PowerOff(c.Nodes)
			for _, n := range c.Nodes {
				n.Config.Join, n.Disk = join, testcluster.Disk{SyncTime: time.Millisecond}
			}
			for _, n := range c.Nodes {
				n.Start()
			}
			if !join {
				c.Await("a registrar", func() bool { return c.Registrar() != "" })
				return
			}
			time.Sleep(10 * time.Second)
			if registrar := c.Registrar(); registrar != "" {
				t.Errorf("%s has bootstrapped a cluster", registrar)
			}
		})
	}
}
