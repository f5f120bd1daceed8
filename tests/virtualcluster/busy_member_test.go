package virtualcluster_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Work takes no virtual time, so this test scales the limits down. The benchmark's row "busy" uses the defaults and real CPUs.
func TestABusyMemberIsThrottledAndEndsNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate, burst, ttl = 500, 100, 500 * time.Millisecond
		c := startConfigured(t, func(c *config.Config) {
			c.Limits.MemberRequestsPerSecond, c.Limits.Burst, c.Limits.MemberFactor = rate, burst, 1
		})
		busy, quiet := c.Member(client.Options{MemberID: "busy", TTL: ttl}), c.Member(client.Options{MemberID: "quiet", TTL: ttl})
		campaignFor(t, busy, "a")
		campaignFor(t, quiet, "b")
		c.AwaitLeader("a", busy)
		c.AwaitLeader("b", quiet)

		var callers sync.WaitGroup
		var served atomic.Int64
		end := time.Now().Add(time.Second)
		for range 100 {
			callers.Go(func() {
				request := &controlpb.DeclareScopesRequest{OnlyNew: true, Scopes: []*controlpb.ScopeSpec{{Id: "a"}}}
				for ; time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
					if _, err := controlpb.NewLeadershipRegistryServiceClient(busy).DeclareScopes(t.Context(), request); err == nil && time.Now().Before(end) {
						served.Add(1)
					}
				}
			})
		}
		time.Sleep(ttl)
		campaignFor(t, quiet, "c")
		if c.AwaitLeader("c", quiet); time.Now().After(end) {
			t.Error("another member's election had to wait")
		}
		callers.Wait()
		if n := served.Load(); n < rate*4/5 || n > int64(len(c.Nodes))*(rate+burst) {
			t.Errorf("%d requests were served in a second, with a limit of %d on each node", n, rate)
		}
		if lost := busy.Stats().LeasesLost + quiet.Stats().LeasesLost; lost > 0 {
			t.Errorf("%d leases were lost", lost)
		}
	})
}
