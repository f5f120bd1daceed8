package sim

import (
	"fmt"
	"testing"
	"time"
)

// sized returns the scenario "steady" at another size, with members that crash.
func sized(replicas, members, scopes int, length time.Duration) Scenario {
	s := steady()
	s.Replicas, s.Members, s.Scopes, s.ViewBytes = replicas, members, scopes, 0
	s.Duration, s.Quiet = Duration(length), Duration(length/4)
	s.Faults = []FaultRate{fault("member-crash", 5*sec, 0, 0), fault("isolate-registrar", 10*sec, 300*ms, sec)}
	return s
}

// BenchmarkSizes reports the simulated seconds per second of one run.
func BenchmarkSizes(b *testing.B) {
	for _, size := range []struct{ replicas, members, scopes int }{{3, 4, 12}, {3, 20, 200}, {3, 60, 1_000}, {5, 200, 5_000}} {
		b.Run(fmt.Sprintf("members=%d/scopes=%d", size.members, size.scopes), func(b *testing.B) {
			s := sized(size.replicas, size.members, size.scopes, 20*sec)
			for b.Loop() {
				if r := Run(Options{Seed: 1, Scenario: s}); len(r.Violations) > 0 {
					b.Fatal(r.Violations)
				}
			}
			b.ReportMetric(s.Duration.D().Seconds()*float64(b.N)/b.Elapsed().Seconds(), "simulated-s/s")
		})
	}
}

// BenchmarkDefault runs the first 30 seeds of the default sweep.
func BenchmarkDefault(b *testing.B) {
	for b.Loop() {
		for seed := range uint64(30) {
			if r := Run(Options{Seed: seed + 1, Scenario: drawnScenario()}); len(r.Violations) > 0 {
				b.Fatal(r.Violations)
			}
		}
	}
}
