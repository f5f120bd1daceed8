package poll

import (
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// recorder is a test that records its failure.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestUntilWaitsForAnotherGoroutine(t *testing.T) {
	var done atomic.Bool
	Until(t, "done", func() bool {
		defer func() { go done.Store(true) }()
		return done.Load()
	})
	if !done.Load() {
		t.Error("Until returned before the condition held")
	}
}

func TestWaitsEndInTime(t *testing.T) {
	for name, c := range map[string]struct {
		wait    func(t testing.TB, start time.Time)
		took    time.Duration
		failure string
	}{
		"true later": {took: time.Second, wait: func(t testing.TB, start time.Time) {
			Until(t, "a second", func() bool { return time.Since(start) >= time.Second })
		}},
		"never true": {took: Limit, failure: "a leader: not within 1m0s", wait: func(t testing.TB, _ time.Time) {
			Until(t, "a leader", func() bool { return false })
		}},
		"own limit": {took: time.Second, failure: "a leader: not within 1s", wait: func(t testing.TB, _ time.Time) {
			Within(t, time.Second, "a leader", func() bool { return false })
		}},
		"never nil": {took: Limit, failure: "a reply: not within 1m0s: EOF", wait: func(t testing.TB, _ time.Time) {
			UntilNil(t, "a reply", func() error { return io.EOF })
		}},
		"true after a check that outlasts the limit": {took: 2 * Limit, wait: func(t testing.TB, start time.Time) {
			Until(t, "a second check", func() bool {
				if time.Since(start) > 0 {
					return true
				}
				time.Sleep(2 * Limit)
				return false
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, start := &recorder{TB: t}, time.Now()
				c.wait(r, start)
				if took := time.Since(start); took < c.took || took > c.took+longestPause || r.failure != c.failure {
					t.Errorf("ended after %v with %q, want %v and %q", took, r.failure, c.took, c.failure)
				}
			})
		})
	}
}
