//go:build !portable

package supervisor

import (
	"os"
	"slices"
	"strconv"
	"testing"
)

func TestConcurrentJobsHaveDifferentProcessIDs(t *testing.T) {
	isolation := isolations()[0] // a PID namespace, where there is one
	seen := map[string]bool{}
	for job := range 3 {
		s := startScript(t, isolation, nil, "sh", "-c", `echo $$; for n in 1 2 3 4 5; do sh -c 'echo $$'; done; read -r line`)
		for process := range 6 {
			pid := <-s.lines
			if seen[pid] {
				t.Errorf("job %d, process %d: id %q was already used", job, process, pid)
			}
			seen[pid] = true
		}
	}
	// Low ids belong to the threads of init.
	if own := os.Getpid(); isolation == PIDNamespace && own > reservedPIDs && !seen[strconv.Itoa(own)] {
		t.Errorf("no command has the supervisor's id %d: %v", own, seen)
	}
}

func TestRangesOfJobsThatStartTogetherAreFarApart(t *testing.T) {
	const jobs, wide, narrow = 100, 1 << 22, 1 << 15
	for _, c := range []struct{ outside, inside, low int }{{narrow, wide, narrow}, {wide, wide, reservedPIDs}, {narrow, narrow, reservedPIDs}} {
		var starts []int
		for fuse := range jobs {
			starts = append(starts, numbering{Fuse: 20_000 + fuse, Limit: c.outside}.rangeStart(c.inside))
		}
		slices.Sort(starts)
		if starts[0] < c.low || starts[jobs-1] >= c.inside {
			t.Errorf("%+v: ranges start from %d to %d", c, starts[0], starts[jobs-1])
		}
		for i := 1; i < jobs; i++ {
			if gap := starts[i] - starts[i-1]; gap < c.inside/jobs/3 {
				t.Errorf("%+v: two ranges are only %d apart", c, gap)
			}
		}
	}
}
