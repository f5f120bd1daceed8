package telemetry

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// watched is a world in virtual time, whose metrics watch the election window.
type watched struct {
	*world
	metrics *Metrics
	log     bytes.Buffer
	drift   core.Epsilon
}

func (w *watched) start(started time.Time) {
	w.metrics = NewMetrics(Options{Logger: slog.New(slog.NewTextHandler(&w.log, nil)), View: w.View, Started: started, ClockDrift: w.drift})
	w.observe = w.metrics.Observe
	go w.metrics.WatchWindow(w.t.Context(), 100*time.Millisecond, w.Changed)
}

func (w *watched) pass(d time.Duration) {
	time.Sleep(d)
	w.wall += int64(d)
}

func (w *watched) expire(session uint64, silent time.Duration) {
	w.apply(&logpb.Command{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{
		Term: 1, Number: session, Kind: logpb.KeeperDecision_KIND_EXPIRE, Session: session, SilentNs: int64(silent),
	}}})
}

func (w *watched) wantBreaches(n int, lines ...string) {
	w.t.Helper()
	w.wantErrors(n, append(lines, fmt.Sprint("mesh_leadership_sla_breaches_total ", n))...)
}

func (w *watched) wantErrors(n int, lines ...string) {
	w.t.Helper()
	w.pass(time.Minute)
	w.metrics.Flush(w.t.Context())
	synctest.Wait()
	wantLines(w.t, scrape(w.t, w.metrics), lines...)
	if got := strings.Count(w.log.String(), "level=ERROR"); got != n {
		w.t.Errorf("%d errors, want %d:\n%s", got, n, &w.log)
	}
}

func TestTheDelaysOfElectorsAreNoBreach(t *testing.T) {
	const lease, ttl = "lease/default/a", 15 * time.Second
	for name, tc := range map[string]struct {
		scope           string
		silent, vacant  time.Duration
		breaches, timed int
	}{
		"taken at once":        {lease, ttl + 150*time.Millisecond, 0, 0, 0},
		"taken after a retry":  {lease, ttl, 9 * time.Second, 0, 0},
		"taken in the window":  {lease, ttl, ttl + 4*time.Second, 0, 1},
		"not taken":            {lease, ttl, ttl + 6*time.Second, 1, 1},
		"expired far too late": {lease, time.Minute, 0, 1, 1},
		"not a Lease":          {"billing", ttl, 6 * time.Second, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &watched{world: newWorld(t)}
				w.start(time.Time{})
				w.say("activate", "open a ttl=15s", "declare "+tc.scope, "stand 1")
				w.expire(1, tc.silent)
				w.pass(tc.vacant)
				if tc.vacant > 0 { // a breach is reported while it lasts
					wantLines(t, scrape(t, w.metrics), fmt.Sprint("mesh_leadership_sla_breaches_total ", tc.breaches))
				}
				w.say("open b", "stand 2")
				w.wantBreaches(tc.breaches, fmt.Sprint("mesh_leadership_election_duration_ms_count ", 1+tc.timed))
			})
		})
	}
}

func TestALongTTLLengthensTheElectionWindow(t *testing.T) {
	const s, ms = time.Second, time.Millisecond
	for name, tc := range map[string]struct {
		ttl, silent, vacant time.Duration
		drift               core.Epsilon
		lasting, breaches   int // before and after the next election
	}{
		"a short TTL in the window":  {ttl: 2 * s, silent: 4900 * ms},
		"a short TTL beyond it":      {ttl: 2 * s, silent: 5100 * ms, breaches: 1},
		"an ordinary failover":       {ttl: 20 * s, silent: 21 * s, vacant: 900 * ms, drift: 50},
		"a late successor":           {ttl: 20 * s, silent: 21 * s, vacant: 1100 * ms, drift: 50, breaches: 1},
		"a late expiry":              {ttl: 20 * s, silent: 22100 * ms, drift: 50, breaches: 1},
		"a wider drift":              {ttl: 20 * s, silent: 22900 * ms, drift: 100},
		"no successor":               {ttl: 20 * s, silent: 21 * s, vacant: 5300 * ms, drift: 50, lasting: 1, breaches: 1},
		"an early end":               {ttl: 20 * s, silent: s, vacant: 20900 * ms, drift: 50},
		"an early end, no successor": {ttl: 20 * s, silent: s, vacant: 21300 * ms, drift: 50, lasting: 1, breaches: 1},
	} {
		for _, sawElection := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", election seen: ", sawElection), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := &watched{world: newWorld(t), drift: tc.drift}
					if sawElection {
						w.start(time.Time{})
					}
					if w.say("activate", fmt.Sprint("open a ttl=", tc.ttl), "declare billing", "stand 1"); !sawElection {
						w.start(time.Time{})
					}
					w.pass(time.Minute)
					w.expire(1, tc.silent)
					w.pass(tc.vacant)
					wantLines(t, scrape(t, w.metrics), fmt.Sprint("mesh_leadership_sla_breaches_total ", tc.lasting))
					w.say("open b ttl=1s", "stand 2")
					w.wantBreaches(tc.breaches, fmt.Sprint("mesh_leadership_failover_breaches_total ", tc.breaches))

					w.expire(2, 5100*ms) // the next leader is judged by its own TTL
					w.say("open c", "stand 3")
					w.wantBreaches(tc.breaches + 1)
				})
			})
		}
	}
}

func TestTheWaitAfterAJumpIsNoBreach(t *testing.T) {
	for after, breaches := range map[time.Duration]int{0: 0, 4 * time.Second: 0, 6 * time.Second: 2} {
		t.Run(fmt.Sprint("a candidate comes after ", after), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &watched{world: newWorld(t)}
				w.start(time.Time{})
				w.say("activate", "open a", "declare led", "stand 1")
				w.apply(&logpb.Command{Kind: &logpb.Command_JumpFence{JumpFence: &logpb.JumpFence{To: 1000, Above: 100, LongestTtlNs: int64(time.Minute)}}})
				w.say("declare new")
				w.pass(time.Minute)
				_, formation := w.registry.Forming()
				w.say(fmt.Sprint("end-formation ", formation))
				w.pass(after)
				w.say("open b", "stand 1000")
				// The scope that never had a leader logs no error.
				w.wantErrors(breaches/2, fmt.Sprint("mesh_leadership_sla_breaches_total ", breaches),
					`mesh_leadership_scopes{state="led"} 2`, "mesh_leadership_election_duration_ms_count 1")
			})
		})
	}
}

func TestIncidentsFromBeforeTheStartAreNotReported(t *testing.T) {
	// Once the node is ready, it reports every new record, whatever the clocks say.
	for _, ahead := range []time.Duration{0, 24 * time.Hour} {
		t.Run(fmt.Sprint("the clock is ahead by ", ahead), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &watched{world: newWorld(t)}
				w.start(time.Unix(0, w.wall).Add(time.Minute + ahead))
				w.say("activate", "open a", "declare job", "stand 1", "report b scope=job fence=1 reason=two-claimants")
				w.expire(1, 30*time.Second)
				w.pass(10 * time.Second) // catching up is slow
				w.say("open b", "stand 2")
				w.wantBreaches(0, `mesh_leadership_records_total{kind="expired"} 0`, `mesh_leadership_records_total{kind="split_brain"} 0`,
					`mesh_leadership_transitions_total{scope_kind="custom",transition="elected"} 0`, "mesh_leadership_election_duration_ms_count 0")
				if log := w.log.String(); strings.Contains(log, "level=WARN") || strings.Count(log, "replayed=true") != 5 {
					t.Errorf("want five replayed records and no warning:\n%s", log)
				}

				w.mu.Lock()
				w.status.Ready = true
				w.mu.Unlock()
				w.pass(time.Second)
				w.say("open c", "stand 3")
				w.expire(2, 30*time.Second)
				w.wantBreaches(1, `mesh_leadership_records_total{kind="expired"} 1`)
			})
		})
	}
}
