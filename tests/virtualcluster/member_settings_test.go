package virtualcluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
)

// By default a node renews a lease of 10 s every 2 s, so less than 8 s of it remain just before a renewal.
func TestRenewalLeadTimeMakesANodeRenewEarlier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lead = 9 * time.Second
		c := startConfigured(t, func(c *config.Config) {
			c.LeaseDuration, c.RenewalLeadTime, c.MaxElectionWindow = configuredTTL, lead, time.Minute
			c.Enabled, c.Scopes = true, []config.Scope{{ID: core.GlobalControl}}
		})
		remaining := func() (left time.Duration) {
			for _, n := range c.Nodes {
				if now, held := n.Host().Held(); len(held) > 0 {
					left = held[0].Until.Sub(now)
				}
			}
			return left
		}
		c.Await("a node that leads", func() bool { return remaining() > 0 })
		for range 50 {
			time.Sleep(100 * time.Millisecond)
			if left := remaining(); left < lead-500*time.Millisecond {
				t.Fatalf("%v of the lease remain, want about %v or more", left, lead)
			}
		}
	})
}

func TestSessionsPerMemberCountsTheSessionsOnAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConfigured(t, func(c *config.Config) { c.Limits.SessionsPerMember = 2 })
		var processes []*client.Client
		for i := range 6 { // each picks a node at random
			processes = append(processes, c.Member(client.Options{MemberID: "alice"}))
			campaignFor(t, processes[i], fmt.Sprint("scope-", i))
		}
		time.Sleep(10 * time.Second)
		leading := 0
		for _, p := range processes {
			leading += len(p.Held())
		}
		if leading != 2 {
			t.Errorf("%d processes of one member lead, want 2", leading)
		}
	})
}
