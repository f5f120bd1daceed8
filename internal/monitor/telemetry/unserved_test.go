package telemetry

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/summary"
)

// watch runs a test in a world of the newest protocol, whose wall clock is the virtual one.
func watch(t *testing.T, test func(*watched)) {
	synctest.Test(t, func(t *testing.T) {
		w := &watched{world: newWorld(t)}
		w.wall = time.Now().UnixNano()
		w.start(time.Time{})
		w.say(fmt.Sprint("activate version=", registry.ProtocolVersion))
		test(w)
	})
}

// wantSeries checks a scrape with a limit on series.
func (w *watched) wantSeries(limit int, lines ...string) {
	w.t.Helper()
	text := scrape(w.t, NewMetrics(Options{View: w.View, LeaderSeries: limit}))
	wantLines(w.t, strings.ReplaceAll(text, namespace+"_", ""), lines...)
}

func TestOutagesAreNamedAndLongLoadsDifferFromFailures(t *testing.T) {
	watch(t, func(w *watched) {
		w.say("declare shard/bad/0 shard/slow/0 z-old", "open w stands=shard reports=1")
		w.pass(5 * time.Second)
		w.say("resign 1 shard/bad/0 1", "declare a-new global-control")
		w.pass(5 * time.Second)
		w.wantSeries(2, `set_unserved_seconds{set="bad",state="failing"} 10`, `set_unserved_shards{set="bad",state="failing"} 1`,
			`set_unserved_seconds{set="slow",state="loading"} 10`, `set_unserved_seconds{set="slow",state="failing"} 0`,
			`scope_unserved_seconds{scope="global-control",state="vacant"} 5`, `scope_unserved_seconds{scope="z-old",state="vacant"} 10`,
			`omitted_unserved_seconds{state="vacant"} 5`, `omitted_unserved_scopes{state="vacant"} 1`)
	})
}

func TestNewOutagesDoNotDisplaceAnOldOne(t *testing.T) {
	watch(t, func(w *watched) {
		w.say("declare shard/old/0")
		w.pass(time.Second)
		for i := range summary.MaxSets {
			w.say(fmt.Sprintf("declare shard/new%d/0 shard/new%[1]d/1", i))
		}
		w.wantSeries(0, `set_unserved_seconds{set="old",state="vacant"} 1`, `omitted_unserved_scopes{state="vacant"} 2`)
	})
}

func TestJobsWithProblemsGetSeriesFirst(t *testing.T) {
	watch(t, func(w *watched) {
		w.say("open a", "stand 1 scope=bad declare=1", "stand 1 scope=good declare=1",
			"begin 1 bad 1 k", "finish 1 bad 1 error=full", "begin 1 good 2 k period=24h")
		w.wantSeries(1, `job_last_run_result{result="failed",scope="bad"} 1`, "omitted_job_problems 0")
		w.wantSeries(0, "omitted_job_problems 1")
	})
}

func TestTheRegistrarReportsALostVoter(t *testing.T) {
	w := &watched{world: newWorld(t)}
	for _, active := range []bool{true, false} {
		w.status.Nodes = []log.NodeProgress{{ID: 1, Active: active}}
		w.wantSeries(0, fmt.Sprint(`node_reachable{peer="1",stage="voter"} `, truth(active)))
	}
}

func TestOnlyAFailureBeginsAFailover(t *testing.T) {
	const led, back = "declare a; open a; stand 1; ", "open b; stand 2"
	for name, tc := range map[string]struct {
		before                      string
		vacant                      time.Duration
		after                       string
		breaches, failovers, errors int
	}{
		"a new shard":             {"declare shard/a/0; open a", 50 * time.Second, back, 1, 0, 0},
		"a shard without workers": {"declare shard/a/0; open a", 70 * time.Second, back, 1, 0, 1},
		"a new scope":             {"declare a; open a", 50 * time.Second, back, 1, 0, 0},
		"a restart":               {led + "close 1", 50 * time.Second, back, 1, 0, 0},
		"a long stop":             {led + "close 1", 70 * time.Second, back, 1, 0, 1},
		"a slow handover":         {led + "transfer a", 50 * time.Second, "resign 1 a 1", 0, 0, 0},
		"a cordon":                {led + "cordon-scopes a; resign 1 a 1", time.Hour, "uncordon-scopes a", 1, 0, 0},
		"failed work":             {led + "close 1 failed=1", 6 * time.Second, back, 1, 1, 1},
		"a dead leader":           {led + "expire 1 term=1 number=1", 6 * time.Second, back, 1, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			watch(t, func(w *watched) {
				w.say(strings.Split(tc.before, "; ")...)
				w.pass(tc.vacant)
				w.say(strings.Split(tc.after, "; ")...)
				w.wantErrors(tc.errors, fmt.Sprint("mesh_leadership_sla_breaches_total ", tc.breaches),
					fmt.Sprint("mesh_leadership_failover_breaches_total ", tc.failovers), fmt.Sprint("mesh_leadership_failover_duration_ms_count ", tc.failovers))
			})
		})
	}
}

func TestALongDeadLockRaisesNothingAgain(t *testing.T) {
	watch(t, func(w *watched) {
		w.say("open a", "stand 1 scope=lock declare=1 lock=1", "expire 1 term=1 number=1")
		w.pass(2 * time.Hour)
		w.wantSeries(0, `scopes{state="unled"} 0`, `scopes{state="idle"} 1`, `omitted_unserved_scopes{state="vacant"} 0`)
		restarted := &watched{world: w.world}
		restarted.start(time.Time{})
		restarted.wantBreaches(0)
		w.observe = w.metrics.Observe
		w.say("open b", "stand 2 scope=lock declare=1 lock=1")
		w.wantBreaches(1, "mesh_leadership_failover_duration_ms_count 0")
	})
}
