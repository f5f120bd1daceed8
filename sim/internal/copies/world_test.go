package copies

import "testing"

func TestSeedsPassAndTracingChangesNothing(t *testing.T) {
	for seed := range uint64(5) {
		plain := New(Options{Seed: seed, Faulty: 10 * sec})
		traced := New(Options{Seed: seed, Faulty: 10 * sec, Trace: func(int64, bool, string) {}})
		for _, v := range append(plain.Play().Violations, traced.Play().Violations...) {
			t.Errorf("seed %d: %v", seed, v)
		}
		if plain.Digest != traced.Digest {
			t.Errorf("seed %d ran differently with a trace", seed)
		}
	}
}

func TestOnlyALargeSwarmMustReachEveryProbe(t *testing.T) {
	small, large := Missing(map[string]int{probeRuns: 1}), Missing(map[string]int{probeRuns: enoughRuns})
	if len(small) > 0 || len(large) <= len(features()) {
		t.Errorf("one run misses %q, and %d runs miss %q", small, enoughRuns, large)
	}
}
