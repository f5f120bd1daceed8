package virtualcluster_test

import (
	"context"
	"io"
	"net/http"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// loadOf adds up the renewals that the nodes report.
func loadOf(t *testing.T, c scenario) (all, late uint32, atRisk bool) {
	web := c.Transport("reader")
	web.TLSClientConfig = c.ClientTLS(testcluster.Certificate(c.Authority.IssueMember("reader")))
	defer web.CloseIdleConnections()
	for _, n := range c.Nodes {
		answer, err := web.RoundTrip(must(http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+n.Config.Listeners.HTTP+"/control/status", nil)))
		if err != nil {
			t.Fatal(err)
		}
		status := &controlpb.ReadStatusResponse{}
		must(0, protojson.Unmarshal(must(io.ReadAll(answer.Body)), status))
		answer.Body.Close()
		l := status.GetLoad()
		all, late, atRisk = all+l.GetRenewals(), late+l.GetLateRenewals(), atRisk || l.GetLeasesAtRisk()
	}
	return all, late, atRisk
}

func TestAnOutageCountsAsLateRenewalsButLeavesNoAlarm(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newScenario(t, testcluster.Options{})
		for _, id := range []string{"alice", "bob", "carol"} {
			m := c.Member(client.Options{MemberID: id})
			go func() {
				_ = m.Run(t.Context(), []client.Scope{{ID: id}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
			}()
			c.AwaitLeader(id, m)
		}
		c.Cut("alice")
		time.Sleep(10 * time.Second)
		if all, late, _ := loadOf(t, c); all < 40 || late > 0 {
			t.Errorf("after a member's death, %d of %d renewals are late", late, all)
		}
		c.Cut("node-1")
		c.Cut("node-2")
		time.Sleep(8 * time.Second)
		c.Heal("node-1")
		c.Heal("node-2")
		if _, late, atRisk := loadOf(t, c); late == 0 || atRisk {
			t.Errorf("after an outage, %d renewals are late, and leasesAtRisk is %t", late, atRisk)
		}
	})
}

func TestRepeatedAndWithheldKeepalivesAreNotLate(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newScenario(t, testcluster.Options{})
		m := controlpb.NewLeadershipMemberServiceClient(c.Member(client.Options{MemberID: "alice"}))
		must(c.Registry().DeclareScopes(t.Context(), &controlpb.DeclareScopesRequest{Scopes: []*controlpb.ScopeSpec{{Id: "billing"}}}))
		opened := must(m.OpenSession(t.Context(), &controlpb.OpenSessionRequest{RequestId: "open", MemberId: "alice", Ttl: durationpb.New(4 * time.Second), Stands: []*controlpb.Wish{{Selector: &controlpb.Selector{}}}}))
		renew := func(number uint64, acknowledged bool) {
			ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
			defer cancel()
			if _, err := m.KeepAlive(ctx, &controlpb.KeepAliveRequest{Session: opened.GetSession(), Number: number}); (err == nil) != acknowledged {
				t.Fatalf("keepalive %d: %v", number, err)
			}
		}
		renew(1, true)
		renew(1, false)
		renew(2, true)
		must(c.Registry().Transfer(t.Context(), &controlpb.TransferRequest{Within: durationpb.New(0), RequestId: "evict", Scope: "billing"}))
		renew(3, false)
		if all, late, _ := loadOf(t, c); all != 2 || late > 0 {
			t.Errorf("%d of %d renewals are late, want 0 of 2", late, all)
		}
	})
}
