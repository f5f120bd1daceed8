package sim

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/sim/check"
)

// Trial is one planted bug and what must catch it.
type Trial struct {
	Plant      string
	Properties []check.Property // any of these; empty: any at all
	Log        Log
	Scenario   string
	Seeds      int // within which it must be caught
	Likely     int // the seed to try first, because it has caught the bug before; 0: none
}

// Catch is the result of running the seeds of a trial with its plant.
type Catch struct {
	Needed    int              // seeds that were run
	Violation *check.Violation // nil: it was not caught
	CaughtIn  uint64           // the seed of that violation
}

// TrialResult is the result of a trial.
type TrialResult struct {
	Trial Trial
	Catch
	// Unclean is the first violation without the plant in the seed that caught it, and Seed is
	// that seed; nil: there is none.
	Unclean *check.Violation
	Seed    uint64
	Err     error // why it could not be run
	Wall    time.Duration
}

// Passed reports whether a named property was violated within the budget, and the same seed
// is clean without the plant.
func (r *TrialResult) Passed() bool { return r.Violation != nil && r.Unclean == nil && r.Err == nil }

// Hunt runs the seeds of a trial until one catches its plant, which must be turned on.
func (t Trial) Hunt() (Catch, error) {
	s, err := ScenarioByName(t.Scenario)
	if err == nil {
		err = s.On(t.Log)
	}
	if err != nil {
		return Catch{}, err
	}
	var seeds []int
	for seed := 1; seed <= t.Seeds; seed++ {
		if seeds = append(seeds, seed); seed == t.Likely {
			seeds = slices.Insert(seeds[:seed-1], 0, seed)
		}
	}
	for tried, seed := range seeds {
		r := Run(Options{Seed: uint64(seed), Scenario: s, Log: t.Log, StopAt: t.Properties})
		for i := range r.Violations {
			if len(t.Properties) == 0 || slices.Contains(t.Properties, r.Violations[i].Property) {
				return Catch{Needed: tried + 1, Violation: &r.Violations[i], CaughtIn: uint64(seed)}, nil
			}
		}
	}
	return Catch{Needed: t.Seeds}, nil
}

// Selftest runs all trials, and returns one result for each, in their order. A plant is
// turned on for a whole process, and this process runs seeds without any; so hunt makes
// another process call Hunt. done, if not nil, gets each result as it comes.
func Selftest(trials []Trial, jobs int, hunt func(Trial) (Catch, error), done func(TrialResult)) []TrialResult {
	results := make([]TrialResult, len(trials))
	var mu sync.Mutex
	clean := &cleanRuns{}
	inParallel(jobs, uint64(len(trials)), func(i uint64) {
		results[i] = trials[i].run(hunt, clean)
		mu.Lock()
		defer mu.Unlock()
		if done != nil {
			done(results[i])
		}
	})
	return results
}

func (t Trial) run(hunt func(Trial) (Catch, error), clean *cleanRuns) TrialResult {
	started := time.Now()
	result := TrialResult{Trial: t}
	if result.Catch, result.Err = hunt(t); result.Err == nil && result.Violation != nil {
		result.Seed, result.Unclean = result.CaughtIn, clean.violation(t, result.CaughtIn)
	}
	result.Wall = time.Since(started)
	return result
}

// cleanRuns runs each seed without a plant once, however many trials need it.
type cleanRuns struct{ runs sync.Map }

func (c *cleanRuns) violation(t Trial, seed uint64) *check.Violation {
	run, _ := c.runs.LoadOrStore([3]any{t.Scenario, t.Log, seed}, sync.OnceValue(func() *check.Violation {
		s, _ := ScenarioByName(t.Scenario) // the hunt has found it, too
		if r := Run(Options{Seed: seed, Scenario: s, Log: t.Log}); len(r.Violations) > 0 {
			return &r.Violations[0]
		}
		return nil
	}))
	return run.(func() *check.Violation)()
}

// String returns a result in one line.
func (r TrialResult) String() string {
	what := fmt.Sprintf("%-30s %-18s %-4s %-22s", r.Trial.Plant, r.Trial.Wanted()[0], r.Trial.Log, r.Trial.Scenario)
	switch {
	case r.Err != nil:
		return fmt.Sprintf("%s FAILED   %v", what, r.Err)
	case r.Unclean != nil:
		return fmt.Sprintf("%s UNCLEAN  seed %d breaks %s without the plant", what, r.Seed, r.Unclean.Property)
	case r.Violation == nil:
		return fmt.Sprintf("%s MISSED   in %d seeds", what, r.Needed)
	}
	return fmt.Sprintf("%s caught   by %s after %d of %d seeds (seed %d, %v)",
		what, r.Violation.Property, r.Needed, r.Trial.Seeds, r.CaughtIn, r.Wall.Round(time.Millisecond))
}

// Wanted names the properties of which one must be violated.
func (t Trial) Wanted() []string {
	if len(t.Properties) == 0 {
		return []string{"any"}
	}
	names := make([]string, len(t.Properties))
	for i, p := range t.Properties {
		names[i] = string(p)
	}
	return names
}
