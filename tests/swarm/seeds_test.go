package swarm

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
)

const seedVariable = "LEADERSHIP_TEST_SEED"

// forSeeds runs a test in virtual time once for each seed from 0 to count-1, or for the seeds that
// LEADERSHIP_TEST_SEED names, as SEED or FIRST..LAST.
//
// A seed decides what happens and when, but Go still decides the order of goroutines. So a failure
// usually comes back with its seed, but not always.
func forSeeds(t *testing.T, count uint64, test func(t *testing.T, seed uint64)) {
	first, last := uint64(0), count-1
	if text := os.Getenv(seedVariable); text != "" {
		var err error
		if first, last, err = parseSeeds(text); err != nil {
			t.Fatalf("%s: %v", seedVariable, err)
		}
	}
	for seed := first; ; seed++ {
		name := t.Name()
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("to repeat: %s=%d go test -count=10 -failfast -run '^%s$' ./tests/swarm", seedVariable, seed, name)
				}
			})
			cryptotest.SetGlobalRandom(t, seed)
			synctest.Test(t, func(t *testing.T) { test(t, seed) })
		})
		if seed == last {
			return
		}
	}
}

func parseSeeds(text string) (first, last uint64, err error) {
	from, to, isRange := strings.Cut(text, "..")
	if !isRange {
		to = from
	}
	first, firstErr := strconv.ParseUint(from, 10, 64)
	last, lastErr := strconv.ParseUint(to, 10, 64)
	if firstErr != nil || lastErr != nil || first > last {
		return 0, 0, fmt.Errorf("invalid value %q; use one seed such as 7, or a rising range such as 100..199", text)
	}
	return first, last, nil
}

func TestParseSeeds(t *testing.T) {
	for text, want := range map[string][2]uint64{"7": {7, 7}, "0..0": {0, 0}, "100..199": {100, 199}} {
		if first, last, err := parseSeeds(text); err != nil || [2]uint64{first, last} != want {
			t.Errorf("%q gives %d..%d, %v", text, first, last, err)
		}
	}
	for _, text := range []string{"x", "-1", "1..", "..1", "2..1", "1..2..3"} {
		if _, _, err := parseSeeds(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
