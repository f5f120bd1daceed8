package direct_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/internal/system/wallclock"
)

// localClock is the clock of a host in a time zone.
type localClock struct {
	datedClock
	wallclock.Zone
}

// startAt starts a job on a host whose local time is now, and says what happens: ran, done or refused.
func (f *fleet) startAt(now time.Time, period client.Period) string {
	clock := localClock{datedClock{Offset: wallclock.Offset(time.Until(now))}, wallclock.Zone{Location: now.Location()}}
	o := client.Options{MemberID: "cron", Clock: clock, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness}
	c, err := direct.Start(f.Context(), direct.Options{Store: "memory", Open: f.Link(time.Millisecond).Open, Member: o})
	if err != nil {
		f.Fatal(err)
	}
	defer c.Client.Close()
	job := client.Job{Scope: client.Scope{ID: "job"}, Period: period}
	switch ran, err := c.Client.RunJob(f.Context(), job, func(context.Context, client.Token) error { return nil }); {
	case err != nil && !ran && strings.Contains(err.Error(), "--time-zone"):
		return "refused"
	case err != nil:
		return err.Error()
	case ran:
		return "ran"
	}
	return "done"
}

func TestAStartThatLosesItsRunToLocalTimeIsRefused(t *testing.T) {
	daily, weekly, monthly := client.Period{Duration: 24 * time.Hour}, client.Period{Weeks: 1}, client.Period{Months: 1}
	for name, c := range map[string]struct {
		zone   string
		period client.Period
		starts string // each has a local time in 2027, and what happens
	}{
		"monthly, on two hosts": {"Europe/London", monthly,
			"03-01 00:00 ran, 03-01 00:00 done, 04-01 00:00 refused, 04-01 00:00 refused, 05-01 00:00 ran, 05-01 00:00 done"},
		"monthly, after a manual start": {"Europe/London", monthly, "03-10 12:00 ran, 03-10 15:00 done, 04-01 00:00 refused"},
		"monthly, after February":       {"America/New_York", monthly, "02-28 21:00 ran, 03-28 21:00 refused, 04-28 21:00 ran"},
		"weekly":                        {"Europe/Berlin", weekly, "03-22 01:30 ran, 03-29 01:30 refused, 04-05 01:30 ran"},
		"daily in the west":             {"America/New_York", daily, "03-13 19:30 ran, 03-13 19:33 done, 03-14 19:30 refused, 03-15 19:30 ran"},
		"daily in the south":            {"Australia/Sydney", daily, "10-02 10:15 ran, 10-03 10:15 refused, 10-04 10:15 ran"},
		"every six hours":               {"Europe/London", client.Period{Duration: 6 * time.Hour}, "03-28 00:00 ran, 03-28 06:00 refused, 03-28 12:00 ran"},

		"the clocks go back":     {"Europe/London", daily, "10-30 00:00 ran, 10-31 00:00 ran, 11-01 00:00 ran, 11-01 23:30 done"},
		"the first start":        {"Europe/London", monthly, "04-01 00:00 ran, 04-01 00:00 done, 04-01 00:20 done"},
		"a frequent timer":       {"Europe/London", daily, "03-28 00:00 ran, 03-28 00:05 done, 03-28 23:55 done, 03-29 00:00 done, 03-29 00:55 done, 03-29 01:00 ran"},
		"a daily timer":          {"Europe/London", monthly, "03-01 00:00 ran, 03-31 00:00 done, 04-01 00:00 done, 04-02 00:00 ran"},
		"a weekly timer":         {"America/New_York", monthly, "03-01 03:00 ran, 03-22 03:00 done, 03-29 03:00 done, 04-05 03:00 ran"},
		"an hourly job":          {"Europe/London", client.Period{Duration: time.Hour}, "03-28 02:00 ran, 03-28 02:30 done, 03-28 03:00 ran"},
		"UTC is named as a zone": {"Europe/London", client.Period{Months: 1, Location: time.UTC}, "03-01 00:00 ran, 04-01 00:00 done"},
	} {
		t.Run(name, func(t *testing.T) {
			zone, err := time.LoadLocation(c.zone)
			if err != nil {
				t.Fatal(err)
			}
			withFleet(t, func(f *fleet) {
				for start := range strings.SplitSeq(c.starts, ", ") {
					fields := strings.Fields(start)
					now, err := time.ParseInLocation("2006-01-02 15:04", "2027-"+strings.Join(fields[:2], " "), zone)
					if err != nil {
						f.Fatal(err)
					}
					if got := f.startAt(now, c.period); got != fields[2] {
						f.Errorf("want %s, got %s", start, got)
					}
				}
			})
		})
	}
}
