package swarm

import (
	"flag"
	"fmt"
	"os"
	"path"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
)

const seedVariable = "LEADERSHIP_TEST_SEED"

// The command in ./replay sets these flags.
var (
	listSeeds = flag.Bool("list-seeds", false, "print each world's seeds instead of running them")
	replayed  = flag.Bool("replayed", false, "the process runs one seed, without garbage collection")
)

// forSeeds runs a test in virtual time once for each seed from 0 to count-1, or for the seeds that
// LEADERSHIP_TEST_SEED names, as SEED or FIRST..LAST.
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
			if *listSeeds {
				fmt.Println(name, seed)
				return
			}
			t.Cleanup(func() { sayHowToRepeat(t, name, seed) })
			cryptotest.SetGlobalRandom(t, seed)
			synctest.Test(t, func(t *testing.T) { test(t, seed) })
		})
		if seed == last {
			return
		}
	}
}

func sayHowToRepeat(t *testing.T, name string, seed uint64) {
	if *replayed { // the command prints itself
		var memory runtime.MemStats
		if runtime.ReadMemStats(&memory); memory.NumGC > 0 {
			t.Log("this seed may not repeat, because it reached the memory limit and the garbage collector ran")
		}
	} else if t.Failed() && !strings.Contains(name, "/") { // it is no world
		t.Logf("to repeat: %s=%d go test -tags setup -count=10 -failfast -run '^%s$' ./tests/swarm", seedVariable, seed, name)
	} else if t.Failed() {
		t.Logf("to replay: go run ./tests/swarm/replay -seeds %d %s\n"+
			"Go chose the order of goroutines in this run, so if the replay passes: %s=%[1]d go test -tags setup -count=10 -failfast -run '^%[4]s$/^%[2]s$' ./tests/swarm",
			seed, path.Base(name), seedVariable, path.Dir(name))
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
