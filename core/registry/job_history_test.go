package registry_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
)

func TestProblemsOfJobs(t *testing.T) {
	s := registrytest.OneHost(t)
	want := func(after time.Duration, problems ...string) {
		t.Helper()
		s.Wall += after
		var got []string
		for _, p := range s.Reg.ListJobs().Problems(int64(s.Wall)) {
			got = append(got, strings.TrimSpace(strings.Join([]string{p.Kind, p.Key, p.Schedule, p.Error}, " ")))
		}
		if !slices.Equal(got, problems) {
			t.Fatalf("the problems are %q, want %q", got, problems)
		}
	}
	s.Begin("job", registrytest.Hour(1)+" period=1h")
	want(time.Hour)
	want(time.Second, "hung h1 1h")
	s.Finish("job", "error=full")
	want(0, "failed h1 1h full")
	s.Run("d1 schedule=24h period=24h")
	want(0, "failed h1 1h") // the other schedule does not hide it
	s.OK("complete-key job key=h1")
	want(90 * time.Minute)
	want(time.Minute, "overdue h1 1h")
	s.OK("forget-key job schedule=1h")
	s.Begin("job", "v1 limit=1m")
	want(time.Minute + registry.StopTime)
	want(time.Second, "hung v1")
	s.Resign("job")
	want(0, "interrupted v1")
	want(registry.FailureShown + time.Second)
	want(12*time.Hour, "overdue d1 24h")
}

func TestAFailedJobCanAlsoBeOverdue(t *testing.T) {
	s := registrytest.OneHost(t)
	s.Begin("job", registrytest.Hour(1)+" period=1h")
	s.Finish("job", "error=full")
	for after, want := range map[time.Duration]int{89 * time.Minute: 0, 91 * time.Minute: 1} {
		jobs, at := s.Reg.ListJobs(), int64(s.Wall+after)
		if len(jobs.Overdue(at)) != want || jobs.Problems(at)[0].Kind != "failed" {
			t.Errorf("after %v, got the overdue jobs %q and the problems %v", after, jobs.Overdue(at), jobs.Problems(at))
		}
	}
}

func TestAPeriodInTheFutureBlocksAJob(t *testing.T) {
	s := registrytest.OneHost(t)
	want := func(now time.Duration, blocked ...registry.BlockedJob) {
		t.Helper()
		if got := s.Reg.ListJobs().Blocked(int64(now)); !slices.Equal(got, blocked) {
			t.Errorf("at %v, got %v, want %v", now, got, blocked)
		}
	}
	s.Wall = 2 * time.Hour
	s.Run(registrytest.Hour(2), registrytest.Hour(50)) // only a host is ahead
	want(2 * time.Hour)
	s.Wall = 26 * time.Hour
	s.Run(registrytest.Hour(26))
	want(3*time.Hour, registry.BlockedJob{Scope: "job", Schedule: "1h", UntilWall: int64(26 * time.Hour)})
	want(26*time.Hour - time.Minute)
	s.OK("forget-key job schedule=1h")
	want(3 * time.Hour)
}

func TestAPeriodThatSucceededEarlyIsReportedUntilItIsOver(t *testing.T) {
	s := registrytest.OneHost(t)
	want := func(now time.Duration, early int) {
		t.Helper()
		if got := s.Reg.ListJobs().Early(int64(now)); len(got) != early {
			t.Errorf("at %v, got %v, want %d", now, got, early)
		}
	}
	hour := func(n int) string { return registrytest.Hour(n) + " period=1h" }
	s.Wall = 2*time.Hour - 4*time.Minute
	s.Run(hour(2)) // the clocks merely drift
	want(s.Wall, 0)
	s.Run(hour(26))
	want(s.Wall, 1)
	want(27*time.Hour-time.Second, 1)
	want(27*time.Hour, 0)
	s.OK("forget-key job schedule=1h")
	want(s.Wall, 0)

	s.Wall = 50 * time.Hour // as in direct mode, the entry has the host's wrong date
	s.Run(hour(50))
	want(3*time.Hour, 1)
	want(50*time.Hour, 0)
}

func TestAJobThatNeverSucceededBecomesOverdue(t *testing.T) {
	for _, keys := range [][2]string{{"v1 overdue=90m", "v2 overdue=90m"}, {registrytest.Hour(1) + " period=1h", registrytest.Hour(2) + " period=1h"}} {
		s := registrytest.ScriptAt(t, 6, "open a", "stand 1 scope=job declare=1")
		want := func(after time.Duration, n int) {
			t.Helper()
			got := s.Reg.JobHistory("job").Problems(int64(s.Wall+after), nil)
			if len(got) != n || n > 0 && (got[0].Kind != core.JobOverdue || got[0].Key != "") {
				t.Errorf("%s has the problems %v after %v, want %d", keys[0], got, after, n)
			}
		}
		s.Begin("job", keys[0]+" limit=5h")
		want(89*time.Minute, 0)
		want(91*time.Minute, 1)
		s.Finish("job", "error=full")
		s.Wall += time.Hour
		s.Begin("job", keys[1]) // another key does not restart the timer
		want(29*time.Minute, 0)
		want(31*time.Minute, 1)
		s.Finish("job", "")
		want(31*time.Minute, 0)
	}
}

func TestWhichSchedulesAreTheSame(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"1mo Asia/Calcutta", "1mo Asia/Kolkata"}:       true,
		{"1h30m europe/berlin", "1h30m Europe/Berlin"}:  true,
		{"1w", "1w Etc/GMT"}:                            true,
		{"24h US/Eastern", "1h America/New_York"}:       false,
		{"24h America/Toronto", "24h America/New_York"}: false,
		{"sales Japan", "sales Asia/Tokyo"}:             false,
		{"", " UTC"}:                                    false,
	} {
		if registry.SameSchedule(pair[0], pair[1]) != want {
			t.Errorf("%q: want %t", pair, want)
		}
	}
}

func TestAliasesHaveTheClocksOfTheirZones(t *testing.T) {
	for _, group := range strings.Fields(registry.ZoneAliases) {
		clocks := map[string]bool{}
		for _, name := range strings.Split(group, "=") {
			zone, err := time.LoadLocation(name)
			if err != nil {
				t.Fatal(err)
			}
			offsets := ""
			for week := range 52 {
				offsets += time.Date(2021, 1, 7*week, 0, 0, 0, 0, time.UTC).In(zone).Format("-0700")
			}
			clocks[offsets] = true
		}
		if len(clocks) != 1 {
			t.Errorf("the clocks of %s differ", group)
		}
	}
}
