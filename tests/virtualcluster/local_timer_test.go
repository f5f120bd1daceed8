package virtualcluster_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/system/wallclock"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestOnlyATimerThatFiresOncePerPeriodIsRefusedWhenTheClocksGoForward(t *testing.T) {
	london := must(time.LoadLocation("Europe/London"))
	virtual.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{})
		clock := struct {
			*testcluster.Clock
			*wallclock.Stepped
			wallclock.Zone
		}{&testcluster.Clock{}, &wallclock.Stepped{}, wallclock.Zone{Location: london}}
		member := c.Connect("billing", testcluster.Certificate(c.Authority.IssueMember("billing")), client.Options{MemberID: "billing", Clock: clock})
		run := func(scope string, period client.Period) (bool, error) {
			return member.RunJob(t.Context(), client.Job{Scope: client.Scope{ID: scope}, Period: period}, func(context.Context, client.Token) error { return nil })
		}
		setClocks := func(now time.Time) {
			step := now.Sub(wallclock.Now(clock))
			clock.Step(step)
			for _, n := range c.Nodes {
				n.Wall.Step(step)
			}
		}
		daily, midnight := client.Period{Duration: 24 * time.Hour}, time.Date(2000, 3, 26, 0, 0, 0, 0, london)
		for now := midnight; !now.After(midnight.Add(24 * time.Hour)); now = now.Add(20 * time.Minute) {
			setClocks(now)
			if ran, err := run("billing/frequent", daily); err != nil || ran != (now.Unix()%(24*3600) == 0) {
				t.Errorf("the frequent timer at %v got %t, %v", now, ran, err)
			}
			if now.Hour()+now.Minute() > 0 {
				continue
			}
			ran, err := run("billing/daily", daily)
			if now.Equal(midnight) {
				if !ran || err != nil {
					t.Fatalf("the first start got %t, %v", ran, err)
				}
				continue
			}
			if ran || err == nil || !strings.Contains(err.Error(), "--time-zone") {
				t.Errorf("the daily timer at %v got %t, %v", now, ran, err)
			}
			if ran, err := run("billing/daily", client.Period{Duration: 24 * time.Hour, Location: london}); !ran || err != nil {
				t.Errorf("the remedy got %t, %v", ran, err)
			}
		}
	})
}
