package virtualcluster_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

// A host runs a node and the leader, and the standby is attached to that node.
func TestAStandbyTakesOverWithinAQuarterOfASecondDespiteItsNode(t *testing.T) {
	for lost := 1; lost <= 3; lost++ {
		synctest.Test(t, func(t *testing.T) {
			const ttl = 200 * time.Millisecond
			c, node := newScenario(t, testcluster.Options{Latency: 250 * time.Microsecond}), fmt.Sprint("node-", lost)
			leader := c.Member(client.Options{MemberID: "leader", TTL: ttl})
			standbys := map[string]*client.Client{}
			for i := range 12 { // each chooses a node at random
				scope := fmt.Sprint("scope-", i)
				campaignFor(t, leader, scope)
				c.AwaitLeader(scope, leader)
				standbys[scope] = c.Member(client.Options{MemberID: fmt.Sprint("standby-", i), TTL: ttl})
			}
			for scope, standby := range standbys {
				campaignFor(t, standby, scope)
			}
			time.Sleep(500 * time.Millisecond)
			c.Cut(node)
			c.Cut("leader")
			time.Sleep(250 * time.Millisecond)
			for scope, standby := range standbys {
				if _, holds := standby.Holds(scope); !holds {
					t.Errorf("%s does not lead a quarter of a second after the loss of %s", standby.MemberID(), node)
				}
			}
		})
	}
}
