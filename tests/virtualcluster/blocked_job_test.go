package virtualcluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/base/virtual"
	"github.com/omnirelay/leadership/internal/base/wallclock"
	"github.com/omnirelay/leadership/internal/health"
	"github.com/omnirelay/leadership/internal/testcluster"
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
		var views []health.View
		for _, n := range c.Nodes {
			reader := must(grpc.NewClient("passthrough:///"+n.Address(), grpc.WithTransportCredentials(credentials.NewTLS(c.ClientTLS(cert))), c.DialOption("billing")))
			defer reader.Close()
			views = append(views, health.View{Name: n.Name, Status: must(controlpb.NewLeadershipMeshServiceClient(reader).ReadStatus(t.Context(), &controlpb.ReadStatusRequest{}))})
		}
		troubles := health.Advisor{}.Judge(views, time.Now()).Troubles
		if len(troubles) != 1 || troubles[0].Code != health.JobBlocked || !strings.Contains(troubles[0].Todo, "jobs forget --scope billing/hourly --schedule 1h") {
			t.Errorf("got the troubles %v", troubles)
		}
	})
}
