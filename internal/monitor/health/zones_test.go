package health_test

import (
	"fmt"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/health"
)

const day = 24 * time.Hour

// timer starts a job whenever the clocks of its zone show a certain time after the start of a period.
type timer struct {
	client.Period
	phase, takes, overdueAfter time.Duration
}

func (m timer) length() time.Duration {
	return m.Duration + time.Duration(m.Weeks)*7*day + time.Duration(m.Months)*31*day
}

func (m timer) limit() time.Duration {
	if m.overdueAfter > 0 {
		return m.overdueAfter
	}
	return m.length() * 3 / 2
}

func offset(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}

// runs returns the starts around a change of the clocks that are not skipped. Like cron, the timer makes up for a rare start
// whose time the change leaves out.
func (m timer) runs(change time.Time) (all []time.Time) {
	onClock := m.Period
	onClock.Location = nil
	step, reach := min(m.length(), 5*time.Minute), 3*m.length()+2*time.Hour
	if m.length() > day {
		step = 30 * time.Minute
	}
	for t := change.Add(-reach).Truncate(step); t.Before(change.Add(reach)); t = t.Add(step) {
		reading, before := t.Add(offset(t)-m.phase), t.Add(offset(t.Add(-step))-step-m.phase)
		due := onClock.Start(reading)
		fires := due.Equal(reading) || m.length() > time.Hour && due.After(before)
		if fires && (all == nil || m.Start(t).After(m.Start(all[len(all)-1]))) {
			all = append(all, t)
		}
	}
	return all
}

// after returns a registry in which the job's last run began at a time, and when that run succeeded.
func (m timer) after(g *registry.Registry, began time.Time) (*registry.JobListing, time.Time) {
	start, ended := m.Start(began), began.Add(m.takes)
	g.State().Jobs = []*logpb.Job{{Scope: "job", Keys: []*logpb.JobKey{{
		Key: start.Format(time.RFC3339), Period: &logpb.Period{Schedule: m.String(), StartS: start.Unix()}, Result: logpb.Run_RESULT_SUCCEEDED,
		WallS: ended.Unix(), PeriodNs: int64(m.length()), OverdueAfterNs: int64(m.overdueAfter),
	}}}}
	return g.ListJobs().WithClocks(health.ClockShift), ended
}

func (m timer) check(t *testing.T, g *registry.Registry, change time.Time) {
	shift, runs := (offset(change.Add(-time.Second)) - offset(change)).Abs(), m.runs(change)
	if len(runs) < 3 {
		t.Fatalf("%+v has only the runs %v", m, runs)
	}
	for i, began := range runs[:len(runs)-1] {
		jobs, ended := m.after(g, began)
		want := func(overdue bool, at time.Time, what string) {
			troubled, _ := jobs.ByHealth(at.UnixNano())
			if n := len(jobs.Problems(at.UnixNano())); n == 1 != overdue || len(jobs.Overdue(at.UnixNano())) != n || troubled.Len() != n {
				t.Fatalf("%v, %v into its period, taking %v, overdue after %v: %s after the run of %v, it has %d problems at %v",
					m, m.phase, m.takes, m.limit(), what, began, n, at)
			}
		}
		want(false, runs[i+1].Add(m.takes+m.length()/20), "although punctual")
		due, later := ended.Add(m.limit()+2*time.Second), shift
		if m.limit() <= time.Hour {
			later = min(shift, m.length())
		}
		unchanged := offset(m.Start(began).Add(-time.Second)) == offset(due) && offset(ended) == offset(due)
		if unchanged || m.overdueAfter == 0 && m.length() <= time.Hour && shift%m.length() == 0 {
			later = 0
		}
		want(true, due.Add(later), "although stopped")
		want(true, due.Add(later+time.Hour), "although long stopped")
	}
}

// The zones shift by 30 minutes, by two hours, at midnight, with a negative summer offset, and for Ramadan.
func TestAChangeOfTheClocksMakesOnlyAStoppedJobOverdue(t *testing.T) {
	g := registry.New(0)
	for _, name := range []string{"Europe/Berlin", "Australia/Lord_Howe", "Antarctica/Troll", "America/Havana", "America/Santiago", "Europe/Dublin", "Africa/Casablanca"} {
		zone, err := time.LoadLocation(name)
		if err != nil {
			t.Fatal(err)
		}
		change := time.Date(2025, time.January, 15, 0, 0, 0, 0, zone)
		for range 2 {
			_, change = change.ZoneBounds()
			for _, text := range []string{"1m", "15m", "20m", "25m", "45m", "50m", "1h", "65m", "75m", "90m", "2h", "150m", "3h", "4h", "7h", "1d", "1w", "1mo"} {
				period, err := client.ParsePeriod(text)
				if period.Location = zone; err != nil {
					t.Fatal(err)
				}
				m := timer{Period: period}
				half := (m.length() / 2).Truncate(5 * time.Minute)
				m.check(t, g, change)
				timer{Period: period, phase: half.Truncate(30 * time.Minute)}.check(t, g, change)
				if m.length() <= day {
					timer{Period: period, takes: half}.check(t, g, change)
					timer{Period: period, phase: half, overdueAfter: m.length() * 11 / 10}.check(t, g, change)
				}
			}
		}
	}
}

func TestAnUnknownZoneIsAssumedToHaveGoneBack(t *testing.T) {
	for i := range 3 {
		if got := health.ClockShift(fmt.Sprint("Nowhere/", i%2), 0, 1); got != time.Hour {
			t.Errorf("got %v, want an hour", got)
		}
	}
}
