package telemetry

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core/coretest"
)

// say applies commands in the language of the registry's stories.
func (w *world) say(lines ...string) {
	w.t.Helper()
	for _, line := range lines {
		verb, _, _ := strings.Cut(line, " ")
		w.apply(coretest.Commands[verb](coretest.Parse(w.t, line)))
	}
}

// Failed, hung and overdue jobs are reported.
func TestJobMetrics(t *testing.T) {
	w := newWorld(t)
	m := NewMetrics(Options{Logger: slog.New(slog.DiscardHandler), View: w.View, LeaderSeries: 1})
	w.wall = int64(1000 * time.Second)
	w.say("activate version=6", "open a", "stand 1 scope=adhoc declare=1", "begin 1 adhoc 1 k", "stand 1 scope=nightly declare=1", "begin 1 nightly 2 monday period=24h")
	wantLines(t, scrape(t, m), `mesh_leadership_job_last_run_result{result="running",scope="nightly"} 1`,
		`mesh_leadership_job_last_success_timestamp_seconds{scope="nightly"} 0`, "mesh_leadership_job_series_omitted 1")
	w.wall += int64(30 * time.Second)
	w.say("finish 1 nightly 2", "begin 1 nightly 3 tuesday period=24h overdue=80h")
	w.wall += int64(1500 * time.Millisecond)
	w.say("finish 1 nightly 3 error=full", "close 1")
	wantLines(t, scrape(t, m),
		`mesh_leadership_job_last_run_result{result="failed",scope="nightly"} 1`,
		`mesh_leadership_job_last_run_timestamp_seconds{scope="nightly"} 1030`,
		`mesh_leadership_job_last_run_duration_seconds{scope="nightly"} 1.5`,
		`mesh_leadership_job_last_success_timestamp_seconds{scope="nightly"} 1030`,
		`mesh_leadership_job_period_seconds{scope="nightly"} 86400`, `mesh_leadership_job_overdue_after_seconds{scope="nightly"} 288000`,
		`mesh_leadership_scopes{state="idle"} 2`, `mesh_leadership_scopes{state="unled"} 0`)
}

func TestUnstartedRunsChangeNoAlert(t *testing.T) {
	w := newWorld(t)
	m := NewMetrics(Options{Logger: slog.New(slog.DiscardHandler), View: w.View, LeaderSeries: 1})
	w.say("activate version=9", "open a", "stand 1 scope=job declare=1")
	for i, run := range []struct {
		failure string
		since   int
		failed  bool
	}{{"unstarted", 1, false}, {"unstarted", 1, false}, {"full", 3, true}, {"unstarted", 3, true}, {"", 5, false}, {"unstarted", 5, false}} {
		w.wall = int64(i+1) * int64(time.Second)
		w.say(fmt.Sprintf("begin 1 job %d k%[1]d", i+1), fmt.Sprintf("finish 1 job %d error=%s", i+1, run.failure))
		text := scrape(t, m)
		wantLines(t, text, fmt.Sprint(`mesh_leadership_job_last_run_timestamp_seconds{scope="job"} `, run.since))
		if strings.Contains(text, `job_last_run_result{result="failed"`) != run.failed {
			t.Errorf("after run %d, want failed to be %t", i+1, run.failed)
		}
	}
}

func TestAShortIdleTimeDoesNotCountTowardsTheWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		m := NewMetrics(Options{Logger: slog.New(slog.DiscardHandler), View: w.View, MaxElectionWindow: 5 * time.Second})
		w.observe = m.Observe
		go m.WatchWindow(t.Context(), 100*time.Millisecond, w.Changed)
		w.say("activate", "open a", "stand 1 scope=job declare=1", "close 1")
		time.Sleep(4 * time.Second)
		w.wall += int64(4 * time.Second)
		w.say("cordon b", "open b", "stand 2 scope=job declare=1")
		time.Sleep(4700 * time.Millisecond)
		wantLines(t, scrape(t, m), "mesh_leadership_sla_breaches_total 0")
		time.Sleep(600 * time.Millisecond)
		wantLines(t, scrape(t, m), "mesh_leadership_sla_breaches_total 1")
	})
}

func TestAnIdleScopeIsNoBreach(t *testing.T) {
	const again = "open b; stand 2 scope=job declare=1"
	for name, tc := range map[string]struct {
		ends, later         string
		breaches, latencyMs int
	}{
		"it stays idle":                {"close 1", "read", 0, 0},
		"it is led again":              {"close 1", again, 0, 0},
		"it is wanted but stays unled": {"close 1", "cordon b; " + again, 1, 0},
		"it is declared for good":      {"close 1", "declare job", 1, 0},
		"its leader died":              {"expire 1 term=1 number=1", again, 1, 60_000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				m := NewMetrics(Options{Logger: slog.New(slog.DiscardHandler), View: w.View, MaxElectionWindow: 5 * time.Second})
				w.observe = m.Observe
				go m.WatchWindow(t.Context(), 100*time.Millisecond, w.Changed)
				w.say("activate", "open a", "stand 1 scope=job declare=1", tc.ends)
				time.Sleep(time.Minute)
				w.wall += int64(time.Minute)
				w.say(strings.Split(tc.later, "; ")...)
				time.Sleep(time.Minute)
				wantLines(t, scrape(t, m), fmt.Sprint("mesh_leadership_sla_breaches_total ", tc.breaches), fmt.Sprint("mesh_leadership_election_duration_ms_sum ", tc.latencyMs))
			})
		})
	}
}

func TestAnotherVacancyHidesNoScopeThatIsWantedAgain(t *testing.T) {
	for _, other := range []string{"read", "retire other", "open c; stand 2 scope=other"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			m := NewMetrics(Options{Logger: slog.New(slog.DiscardHandler), View: w.View, MaxElectionWindow: 5 * time.Second})
			w.observe = m.Observe
			go m.WatchWindow(t.Context(), 100*time.Millisecond, w.Changed)
			w.say("activate", "declare other", "open a", "stand 1 scope=job declare=1", "close 1")
			time.Sleep(time.Minute)
			wantLines(t, scrape(t, m), "mesh_leadership_sla_breaches_total 1")
			w.say(append(strings.Split(other, "; "), "declare job")...)
			time.Sleep(time.Minute)
			wantLines(t, scrape(t, m), "mesh_leadership_sla_breaches_total 2")
		})
	}
}
