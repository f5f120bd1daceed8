package virtualcluster_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestTheFirstAdviceForARefusedTimerRunsNothingAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newScenario(t, testcluster.Options{})
		m, runs := c.Member(client.Options{MemberID: "a"}), 0
		start := func(zone *time.Location) {
			job := client.Job{Scope: client.Scope{ID: "invoices"}, Period: client.Period{Months: 1, Location: zone}}
			c.must(m.RunJob(t.Context(), job, func(context.Context, client.Token) error { runs++; return nil }))
		}
		start(nil)
		late := timestamppb.New(time.Date(2000, 1, 31, 23, 0, 0, 0, time.UTC))
		_, err := controlpb.NewLeadershipJobKeyServiceClient(m).AwaitKey(t.Context(), &controlpb.AwaitKeyRequest{
			Scope: "invoices", Key: "2000-01-01T00:00:00Z", Schedule: "1mo", Period: durationpb.New(31 * 24 * time.Hour),
			Timer: &controlpb.LocalTimer{FiredAt: late, PeriodEnd: late},
		})
		first, _, both := strings.Cut(fmt.Sprint(err), "time zone of its timer")
		if !both || !strings.Contains(first, "the zone UTC") {
			t.Errorf("the refusal is %v", err)
		}
		if start(time.UTC); runs != 1 {
			t.Error("the zone UTC has run the month again")
		}
		if start(must(time.LoadLocation("Europe/London"))); runs != 2 {
			t.Error("the timer's zone has not begun a new schedule")
		}
	})
}
