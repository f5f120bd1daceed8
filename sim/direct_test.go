package sim

import (
	"testing"

	"github.com/omnirelay/leadership/sim/internal/copies"
)

func TestDirectSeedsPassAndTracingChangesNothing(t *testing.T) {
	s := drawnScenario()
	if err := s.Lengthen(20 * sec); err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(5) {
		o := Options{Seed: seed, Scenario: s, Log: LogDirect}
		plain, traced := Run(o), newDirectRun(&o, &trace{}).play()
		for _, v := range append(plain.Violations, traced.Violations...) {
			t.Errorf("seed %d: %v", seed, v)
		}
		if plain.Hash != traced.Hash {
			t.Errorf("seed %d ran differently with a trace", seed)
		}
	}
}

func TestOnlyALargeDirectSweepMustReachEveryProbe(t *testing.T) {
	small, large := copies.Missing(map[string]int{probeRuns: 1}), copies.Missing(map[string]int{probeRuns: 300})
	if len(small) > 0 || len(large) == 0 {
		t.Errorf("one run misses %q, and 300 runs miss %q", small, large)
	}
}
