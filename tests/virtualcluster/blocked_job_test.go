package virtualcluster_test

import (
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/system/wallclock"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestStatusNamesAJobThatAFuturePeriodBlocks(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		clock := struct {
			*testcluster.Clock
			*wallclock.Stepped
		}{&testcluster.Clock{}, &wallclock.Stepped{}}
		cert := testcluster.Certificate(c.Authority.IssueMember("billing"))
		member := c.Connect("billing", cert, client.Options{MemberID: "billing", Clock: clock})
		run := func(after time.Duration) error {
			clock.Step(after)
			for _, n := range c.Nodes {
				n.Wall.Step(after)
			}
			_, err := member.OncePer(t.Context(), client.Scope{ID: "billing/hourly"}, time.Hour, func(context.Context, client.Token) error { return nil })
			return err
		}
		if err := run(24 * time.Hour); err != nil {
			t.Fatal(err)
		}
		if err := run(-24 * time.Hour); !errors.Is(err, client.ErrSuperseded) {
			t.Fatalf("after the clocks are corrected, the job returns %v", err)
		}
		troubles := troublesOf(t, c, cert)
		if len(troubles) != 1 || troubles[0].Code != health.JobBlocked || !strings.Contains(troubles[0].Todo, "jobs forget --scope billing/hourly --schedule 1h") {
			t.Errorf("got the troubles %v", troubles)
		}
	})
}

// Two clocks cannot show which of them is wrong, so the job runs in both cases, and only once.
func TestStatusNamesAPeriodThatRanBeforeItBegan(t *testing.T) {
	const day = 24 * time.Hour
	for name, wrong := range map[string]struct{ host, nodes time.Duration }{
		"a host is hours ahead": {host: 7 * time.Hour},
		"a host is a day ahead": {host: day},
		"a host is years ahead": {host: 800 * day},
		"the nodes are behind":  {nodes: -day},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := testcluster.Start(t, testcluster.Options{})
				for _, n := range c.Nodes {
					n.Wall.Step(wrong.nodes)
				}
				clock := struct {
					*testcluster.Clock
					wallclock.Offset
				}{&testcluster.Clock{}, wallclock.Offset(wrong.host)}
				cert := testcluster.Certificate(c.Authority.IssueMember("billing"))
				member := c.Connect("billing", cert, client.Options{MemberID: "billing", Clock: clock})
				for _, want := range []bool{true, false} {
					ran, err := member.OncePer(t.Context(), client.Scope{ID: "billing/job"}, 6*time.Hour, func(context.Context, client.Token) error { return nil })
					if ran != want || err != nil {
						t.Fatalf("got %t, %v; want %t", ran, err, want)
					}
				}
				remedy := "jobs forget --scope billing/job " + client.PeriodKey(wallclock.Now(clock), 6*time.Hour)
				if !slices.ContainsFunc(troublesOf(t, c, cert), func(t health.Trouble) bool {
					return t.Code == health.JobBlocked && !t.Advisory && strings.Contains(t.Todo, remedy)
				}) {
					t.Errorf("got the troubles %v", troublesOf(t, c, cert))
				}
			})
		})
	}
}

func troublesOf(t *testing.T, c *testcluster.Cluster, cert tls.Certificate) []health.Trouble {
	var views []health.View
	for _, n := range c.Nodes {
		reader := must(grpc.NewClient("passthrough:///"+n.Address(), grpc.WithTransportCredentials(credentials.NewTLS(c.ClientTLS(cert))), c.DialOption("billing")))
		views = append(views, health.View{Name: n.Name, Status: must(controlpb.NewLeadershipMeshServiceClient(reader).ReadStatus(t.Context(), &controlpb.ReadStatusRequest{}))})
		_ = reader.Close()
	}
	return health.Advisor{}.Judge(views, time.Now()).Troubles
}
