package sim

import (
	"math"
	"runtime"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400)                       // as simrun does: runs make much garbage and keep little
	defer runtime.KeepAlive(make([]byte, 16<<20)) // simrun's ballast
	goleak.VerifyTestMain(m)
}

// named returns a scenario by its name.
func named(t *testing.T, name string) Scenario {
	t.Helper()
	s, err := ScenarioByName(name)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// clean runs seeds of a scenario, and fails on any violation.
func clean(t *testing.T, s Scenario, log Log, from, to uint64) Total {
	t.Helper()
	sweep := Swarm{Options: Options{Scenario: s, Log: log}, From: from, To: to, Jobs: 2}
	total := sweep.Run()
	for _, r := range total.Failed {
		t.Errorf("%s\n%s", s.Name, explain(Options{Seed: r.Seed, Scenario: s, Log: log}))
	}
	return total
}

func TestEveryScenarioIsClean(t *testing.T) {
	seeds := uint64(3)
	if testing.Short() {
		seeds = 1
	}
	for _, log := range []Log{LogRaft, LogCAS} {
		all, left := Stats{}, 0
		for _, s := range Scenarios() {
			if s.On(log) == nil {
				left++
				t.Run(string(log)+"/"+s.Name, func(t *testing.T) {
					total := clean(t, s, log, 1, seeds)
					all.Add(&total.Stats)
					left--
				})
			}
		}
		if missing := unhit(&all, log, 100); left == 0 && len(missing) > 0 { // unless -run selected some
			t.Errorf("%s: no scenario hits the probes %q", log, missing)
		}
	}
}

// farReaching are seeds that together have reached everything. If they no longer do, the test goes on with other seeds, and
// logs those that are worth adding.
var farReaching = map[Log][]uint64{
	LogCAS:  {102, 104, 111, 112, 114, 115, 117, 118, 122, 123, 125, 126, 129, 131, 135, 137, 139, 148, 152, 153, 158, 341},
	LogRaft: {101, 102, 103, 104, 107, 111, 128, 129, 133, 134, 146, 149, 160, 170, 174, 210, 222, 245, 256, 257, 292, 297},
}

// The default scenario must hit every probe on each log, and commit every kind of command with each of its fields.
func TestDefaultReachesEverything(t *testing.T) {
	const first, most = 101, 2_000
	fields := everythingUnsent()
	for _, log := range []Log{LogCAS, LogRaft} {
		all := Stats{}
		missing := func() []string {
			names := append(all.Missing(log), unhit(&all, log, math.MaxInt)...)
			if log == LogRaft { // some commands exist only there
				names = append(names, fields.names()...)
			}
			return names
		}
		seeds := slices.Clone(farReaching[log])
		for i := range uint64(most) {
			seeds = append(seeds, first+i)
		}
		for i, seed := range seeds {
			before := len(missing())
			if before == 0 && i >= len(farReaching[log]) {
				break
			}
			o := Options{Seed: seed, Scenario: named(t, "default"), Log: log}
			w := newWorld(o)
			r := w.play()
			if len(r.Violations) > 0 {
				t.Fatalf("%s, seed %d: %s", log, seed, explain(o))
			}
			all.Add(&r.Stats)
			fields.sentIn(w)
			if i >= len(farReaching[log]) && len(missing()) < before {
				t.Logf("%s: seed %d reaches more; still missing: %q", log, seed, missing())
			}
		}
		if len(missing()) > 0 {
			t.Errorf("%s: never met: %q", log, missing())
		}
	}
}

// make sim checks the default scenario with simrun determinism.
func TestSameSeedSameHash(t *testing.T) {
	for _, o := range []Options{
		{Scenario: named(t, "registrar-churn")}, {Scenario: named(t, "contested-elections")},
		{Scenario: named(t, "store-lost-writes"), Log: LogCAS},
	} {
		hashes, err := Determinism(o, 1, 3, 2, 6)
		if err != nil {
			t.Error(err)
		}
		if hashes[1] == hashes[2] {
			t.Errorf("%s: two seeds have one hash", o.Scenario.Name)
		}
	}
}

func TestTracingChangesNothing(t *testing.T) {
	s := named(t, "default")
	if a, b := Run(Options{Seed: 3, Scenario: s}), Run(Options{Seed: 3, Scenario: s, Trace: true}); a.Hash != b.Hash {
		t.Errorf("hash %s untraced, %s traced", a.Hash, b.Hash)
	}
}

// Simulated replicas share messages, which a real network copies.
func TestSharedMessagesAreNotModified(t *testing.T) {
	for seed := uint64(1); seed <= 6; seed++ {
		o := Options{Seed: seed, Scenario: named(t, "default"), Log: []Log{LogRaft, LogCAS}[seed%2]}
		shared := Run(o)
		o.Copy = true
		if copied := Run(o); copied.Hash != shared.Hash {
			t.Errorf("seed %d: hash %s with shared messages, %s with copies", seed, shared.Hash, copied.Hash)
		}
	}
}

func TestASweepKeepsItsBudget(t *testing.T) {
	sweep := Swarm{Options: Options{Scenario: named(t, "steady")}, From: 1, Budget: 50 * time.Millisecond, Jobs: 1}
	if total := sweep.Run(); total.Runs == 0 || total.Wall > 5*time.Second {
		t.Errorf("%d runs in %v", total.Runs, total.Wall)
	}
}

// One command declares at most 1,024 scopes.
func TestScopesBeyondOneCommandAreDeclared(t *testing.T) {
	r := Run(Options{Seed: 1, Scenario: sized(3, 4, core.MaxScopesPerCmd+1, 4*sec)})
	if n := r.Stats.Elections[core.ReasonScopeDeclared]; n <= core.MaxScopesPerCmd || len(r.Violations) > 0 {
		t.Errorf("%d scopes got their first leader; %v", n, r.Violations)
	}
}

func TestRefusedSetUpIsReported(t *testing.T) {
	s := named(t, "steady")
	s.Limits = registry.Limits{Scopes: s.Scopes - 1}
	if r := Run(Options{Seed: 1, Scenario: s}); len(r.Violations) != 1 || r.Violations[0].Property != check.HarnessProperty {
		t.Errorf("violations %v, want %s", r.Violations, check.HarnessProperty)
	}
}

func TestMissedProbeFailsALongSweep(t *testing.T) {
	s := Run(Options{Seed: 1, Scenario: named(t, "steady")}).Stats
	for runs, want := range map[int]bool{1: false, 100: true} {
		s.Probes[probeRuns] = runs
		if missing := s.Missing(LogRaft); slices.Contains(missing, "eviction") != want || slices.Contains(missing, "DRAIN_REQUESTED transfer") {
			t.Errorf("after %d runs without evictions: missing %q", runs, missing)
		}
	}
}

func TestAnUnsetLimitIsTheDefault(t *testing.T) {
	s := named(t, "steady")
	s.Duration, s.Quiet, s.Limits = Duration(3*sec), Duration(sec), registry.Limits{Scopes: s.Scopes}
	clean(t, s, LogRaft, 1, 1)
}

func TestASweepReportsAStepThatNeverEnds(t *testing.T) {
	w, release := newWorld(Options{Seed: 7, Scenario: named(t, "steady")}), make(chan struct{})
	defer close(release)
	w.At(0, func() {
		<-release
		w.Over = true
	})
	if r := playWatched(w, time.Millisecond); r.Seed != 7 || len(r.Violations) != 1 || r.Violations[0].Property != check.NoSpinProperty {
		t.Errorf("got %+v", r)
	}
}
