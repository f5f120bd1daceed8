package harness

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// slack stretches every bound: clusters run side by side, and beside whatever else the
// machine does. What is promised by the clock is compared by clocks that the processes read.
const slack = 10

// Within is how long something may take that takes d at most on a machine that is idle.
func Within(d time.Duration) time.Duration { return slack * d }

// Await looks until cond returns nil, and fails the test when that takes longer than
// Within(within), with the last error. It returns how long it took.
func Await(t testing.TB, within time.Duration, what string, cond func() error) time.Duration {
	t.Helper()
	start := time.Now()
	if err := poll.For(Within(within), cond); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	return time.Since(start)
}
