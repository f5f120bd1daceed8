package virtualcluster_test

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestACallerWithoutVerdictsIsToldCompletedOnlyAfterASuccess(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		hourly := client.Job{Scope: billingScope, Period: client.Period{Duration: time.Hour}}
		now := hourly.Period.Start(time.Now()).UTC()
		s.wantOnce(s.startJob(s.host("new"), hourly, worksFor(0)), true, nil)

		old := s.join(client.Options{MemberID: "old"}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil }, billingScope)
		token := s.AwaitLeader(billingScope.ID, old)
		begin := func(start time.Time, since uint64, schedule string) (*controlpb.BeginRunResponse, error) {
			return controlpb.NewLeadershipJobServiceClient(old).BeginRun(t.Context(), &controlpb.BeginRunRequest{
				RequestId: rand.Text(), Session: uint64(token.Session), Scope: token.Scope, FenceToken: token.Fence,
				Key: start.Format(time.RFC3339), Period: durationpb.New(time.Hour), Since: since, Schedule: schedule,
			})
		}
		if got, err := begin(now, 0, ""); err != nil || !got.GetCompleted() {
			t.Errorf("the period that succeeded: %v, %v", got, err)
		}
		skipped := now.Add(-time.Hour)
		if got, err := begin(skipped, 0, ""); core.Code(client.Reason(err)) != core.CodeInvalid {
			t.Errorf("a period that never ran: %v, %v", got, err)
		}
		for since, schedule := range []string{"1h", ""} {
			if got, err := begin(skipped, uint64(since), schedule); err != nil || !got.GetCompleted() || got.GetVerdict() != core.KeySuperseded {
				t.Errorf("since %d, schedule %q: %v, %v", since, schedule, got, err)
			}
		}
	})
}
