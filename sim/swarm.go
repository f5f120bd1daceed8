package sim

import (
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/sim/check"
)

// Swarm runs a sweep, which is many seeds of one scenario, in parallel. It implements the command simrun swarm.
type Swarm struct {
	Options Options // of every run; the seed is the run's own
	// From and To bound the seeds, both included. With a Budget, seeds from From on are run
	// until that time is over, and at least one.
	From, To uint64
	Budget   time.Duration
	Jobs     int
	// Done is called after each run, one call at a time, in no particular order.
	Done func(Report)
}

// Total is the result of a sweep.
type Total struct {
	Runs      int
	Failed    []Report
	Simulated time.Duration
	Wall      time.Duration
	Stats     Stats
}

// maxFailed is how many failed runs a sweep keeps before it stops.
const maxFailed = 16

// Run runs the sweep.
func (s *Swarm) Run() Total {
	started := time.Now()
	var (
		mu    sync.Mutex
		total Total
		next  = s.From
	)
	take := func() (uint64, bool) {
		mu.Lock()
		defer mu.Unlock()
		spent := s.Budget > 0 && next != s.From && time.Since(started) >= s.Budget
		if spent || s.Budget == 0 && next > s.To || len(total.Failed) >= maxFailed {
			return 0, false
		}
		next++
		return next - 1, true
	}
	inParallel(s.Jobs, uint64(max(s.Jobs, 1)), func(uint64) {
		for seed, ok := take(); ok; seed, ok = take() {
			o := s.Options
			o.Seed = seed
			r := runWatched(o)
			mu.Lock()
			total.add(&r)
			if s.Done != nil {
				s.Done(r)
			}
			mu.Unlock()
		}
	})
	total.Wall = time.Since(started)
	return total
}

// inParallel calls do with each number below n, in order, and with so many calls at once.
func inParallel(jobs int, n uint64, do func(i uint64)) {
	var next atomic.Uint64
	var wait sync.WaitGroup
	for range max(jobs, 1) {
		wait.Go(func() {
			for i := next.Add(1); i <= n; i = next.Add(1) {
				do(i - 1)
			}
		})
	}
	wait.Wait()
}

// hangAfter is the real time after which one event counts as an endless loop. The slowest take seconds.
const hangAfter = 3 * time.Minute

// playWatched plays a world, and reports an event that does not end. Nothing can stop that event's goroutine.
func playWatched(w *World, limit time.Duration) Report {
	return watch(w.loop, w.play, Report{Seed: w.seed, Scenario: w.scenario.Name}, limit)
}

// watch returns the report of play, or else hung with a violation.
func watch(w *loop, play func() Report, hung Report, limit time.Duration) Report {
	done := make(chan Report, 1)
	hung.Violations = []check.Violation{{
		Property: check.NoSpinProperty,
		Text:     fmt.Sprintf("one step has not ended after %v of real time; run this seed alone, and send it SIGQUIT to see where", limit),
	}}
	go func() { done <- play() }()
	for seen := uint64(math.MaxUint64); seen != w.Steps.Load(); {
		seen = w.Steps.Load()
		select {
		case r := <-done:
			return r
		case <-time.After(limit):
		}
	}
	return hung
}

func (t *Total) add(r *Report) {
	t.Runs++
	t.Simulated += r.Simulated
	t.Stats.Add(&r.Stats)
	if len(r.Violations) > 0 {
		t.Failed = append(t.Failed, *r)
	}
}
