package virtualcluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// limitSessions reloads the nodes with another limits.sessionsPerMember.
func (s scenario) limitSessions(limit int) {
	for _, n := range s.Nodes {
		n.Config.Limits.SessionsPerMember = limit
		if err := n.Node.Reload(&n.Config); err != nil {
			s.t.Fatal(err)
		}
	}
}

// troublesSeenBy returns the troubles that the node of a member reports.
func troublesSeenBy(t *testing.T, member *client.Client) string {
	t.Helper()
	status, err := controlpb.NewLeadershipMeshServiceClient(member).ReadStatus(t.Context(), &controlpb.ReadStatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(health.Advisor{}.Judge([]health.View{{Name: status.GetNode(), Status: status}}, time.Now()).Troubles)
}

func TestAServiceOf500CopiesNeedsNoSetting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newScenario(t, testcluster.Options{})
		copies := make([]*client.Client, 500)
		for wave := range slices.Chunk(copies, 100) { // virtual time stops while clients wait for the process's 256 turns to dial
			for i := range wave {
				wave[i] = c.Member(client.Options{MemberID: "billing", TTL: time.Minute})
				campaignFor(t, wave[i], "billing")
			}
			for _, each := range wave {
				c.Await("a lease", func() bool { return each.Stats().Renewals > 0 })
			}
		}
		if troubles := troublesSeenBy(t, copies[0]); strings.Contains(troubles, "refused") {
			t.Error(troubles)
		}
	})
}

func TestAReachedLimitIsReportedAndRaisedWithoutARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const trouble = "member/billing was refused in the last minute because of limits.sessionsPerMember"
		c := newScenario(t, testcluster.Options{})
		c.limitSessions(1)
		first, second := c.Member(client.Options{MemberID: "billing"}), c.Member(client.Options{MemberID: "billing"})
		campaignFor(t, first, "a")
		c.AwaitLeader("a", first)
		campaignFor(t, second, "b")
		c.Await("the report", func() bool { return strings.Contains(troublesSeenBy(t, second), trouble) })
		c.limitSessions(2)
		c.AwaitLeader("b", second)
		if troubles := troublesSeenBy(t, second); strings.Contains(troubles, trouble) {
			t.Errorf("after the reload: %s", troubles)
		}
	})
}
