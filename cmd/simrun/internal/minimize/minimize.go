// Package minimize shrinks a failing simulation while the same property fails.
//
// Removing anything from a scenario changes all later random choices, so the original seed often stops failing. Each
// smaller scenario is therefore tried with several seeds.
package minimize

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/sim"
	"github.com/omnirelay/leadership/sim/check"
)

// Search holds the smallest failing run found so far.
type Search struct {
	Options sim.Options
	Report  sim.Report
	// Property is the property that must keep failing.
	Property check.Property
	// Tries is how many seeds each smaller scenario gets, and Jobs how many of them run in parallel.
	Tries, Jobs int
	// Deadline is when the search stops with the best result so far.
	Deadline time.Time
	// Shrunk is called after each step that succeeded.
	Shrunk func(step string)
}

// step is one way to make a scenario smaller.
type step struct {
	name  string
	apply func(*sim.Scenario)
}

// Run shrinks the run until no step keeps it failing. It reports whether it got that far before the deadline.
func (s *Search) Run() (finished bool) {
	s.Options.Scenario, s.Options.StopAt = s.Options.Played(), []check.Property{s.Property}
	s.cutAfterViolation()
	for progress := true; progress; {
		progress = false
		failed := map[string]bool{} // in this pass
		for {
			steps := slices.DeleteFunc(s.steps(), func(st step) bool { return failed[st.name] })
			if len(steps) == 0 {
				break
			}
			if time.Now().After(s.Deadline) {
				return false
			}
			if !s.try(steps[0], s.Tries) {
				failed[steps[0].name] = true
				continue
			}
			progress = true
			s.Shrunk(steps[0].name)
			s.cutAfterViolation()
		}
	}
	return true
}

func (s *Search) violatedAt(r *sim.Report) (at sim.Duration, found bool) {
	v, found := r.Violated([]check.Property{s.Property})
	return sim.Duration(v.At), found && !v.Unknown
}

// failsAtEnd reports whether the violation comes from the checks at the end of a run. These presume the whole quiet
// part, so a shorter one would fail for no good reason.
func (s *Search) failsAtEnd() bool {
	at, _ := s.violatedAt(&s.Report)
	return at >= s.Options.Scenario.Duration
}

// cutAfterViolation drops the time after the violation.
func (s *Search) cutAfterViolation() {
	at, _ := s.violatedAt(&s.Report)
	end := sim.Duration(at.D().Truncate(time.Second) + time.Second)
	if end < s.Options.Scenario.Duration {
		s.try(step{apply: func(c *sim.Scenario) {
			c.Quiet = max(end-(c.Duration-c.Quiet), sim.Duration(time.Millisecond))
			c.Duration = end
		}}, 1)
	}
}

// try applies a step, and keeps the result if one of the seeds fails: the current seed, or one of those that follow.
func (s *Search) try(st step, seeds int) bool {
	o := s.Options
	o.Scenario.Faults = slices.Clone(o.Scenario.Faults)
	st.apply(&o.Scenario)
	if o.Scenario.Validate() != nil {
		return false
	}
	atEnd := s.failsAtEnd()
	for first := 0; first < seeds && (first == 0 || time.Now().Before(s.Deadline)); first += s.Jobs {
		reports := make([]sim.Report, min(s.Jobs, seeds-first))
		var wait sync.WaitGroup
		for i := range reports {
			each := o
			each.Seed += uint64(first + i)
			wait.Go(func() { reports[i] = sim.Run(each) })
		}
		wait.Wait()
		for i := range reports {
			if at, found := s.violatedAt(&reports[i]); found && (at >= o.Scenario.Duration) == atEnd {
				o.Seed = reports[i].Seed
				s.Options, s.Report = o, reports[i]
				return true
			}
		}
	}
	return false
}

// steps lists the ways to shrink the current scenario, with those that save the most first.
func (s *Search) steps() []step {
	now := &s.Options.Scenario
	var steps []step
	if faulty := now.Duration - now.Quiet; faulty.D() >= 2*time.Second {
		steps = append(steps, step{"halved the time with faults", func(c *sim.Scenario) { c.Duration -= sim.Duration((faulty / 2).D().Truncate(time.Second)) }})
	}
	for i, f := range now.Faults {
		steps = append(steps, step{fmt.Sprintf("dropped the fault %s every %v", f.Fault, f.Every.D()), func(c *sim.Scenario) { c.Faults = slices.Delete(c.Faults, i, i+1) }})
	}
	for i, line := range now.Script {
		if len(now.Script) > 1 { // a run without a script has other members
			steps = append(steps, step{"dropped the step " + line, func(c *sim.Scenario) { c.Script = slices.Concat(c.Script[:i], c.Script[i+1:]) }})
		}
	}
	for _, size := range sizes {
		n := *size.of(now)
		for _, fewer := range slices.Compact([]int{size.least, max(n/2, size.least), n - 1}) {
			if fewer >= size.least && fewer < n {
				steps = append(steps, step{fmt.Sprintf("reduced the %s to %d", size.name, fewer), func(c *sim.Scenario) {
					*size.of(c) = fewer
					c.FormationMembers = min(c.FormationMembers, c.Members)
				}})
			}
		}
	}
	for _, a := range activities {
		if *a.of(now) != 0 {
			steps = append(steps, step{"dropped " + a.name, func(c *sim.Scenario) { *a.of(c) = 0 }})
		}
	}
	return steps
}

var sizes = []struct {
	name  string
	least int
	of    func(*sim.Scenario) *int
}{
	{"members", 1, func(s *sim.Scenario) *int { return &s.Members }},
	{"scopes", 1, func(s *sim.Scenario) *int { return &s.Scopes }},
	{"replicas", 3, func(s *sim.Scenario) *int { return &s.Replicas }},
	{"subscribers", 0, func(s *sim.Scenario) *int { return &s.Subscribers }},
	{"lost messages per thousand", 0, func(s *sim.Scenario) *int { return &s.Network.Loss }},
	{"duplicated messages per thousand", 0, func(s *sim.Scenario) *int { return &s.Network.Duplicate }},
	{"late messages per thousand", 0, func(s *sim.Scenario) *int { return &s.Network.Late }},
}

var activities = []struct {
	name string
	of   func(*sim.Scenario) *sim.Duration
}{
	{"effects", func(s *sim.Scenario) *sim.Duration { return &s.Workload.EffectEvery }},
	{"resignations", func(s *sim.Scenario) *sim.Duration { return &s.Workload.ResignEvery }},
	{"closing members", func(s *sim.Scenario) *sim.Duration { return &s.Workload.CloseEvery }},
	{"transfers", func(s *sim.Scenario) *sim.Duration { return &s.Workload.TransferEvery }},
	{"cancellations", func(s *sim.Scenario) *sim.Duration { return &s.Workload.CancelEvery }},
	{"cordons", func(s *sim.Scenario) *sim.Duration { return &s.Workload.CordonEvery }},
	{"retirements", func(s *sim.Scenario) *sim.Duration { return &s.Workload.RetireEvery }},
	{"reads", func(s *sim.Scenario) *sim.Duration { return &s.Workload.ReadEvery }},
	{"evictions", func(s *sim.Scenario) *sim.Duration { return &s.Workload.EvictEvery }},
	{"jobs", func(s *sim.Scenario) *sim.Duration { return &s.Workload.RunEvery }},
	{"the greedy member", func(s *sim.Scenario) *sim.Duration { return &s.Workload.GreedEvery }},
	{"takes", func(s *sim.Scenario) *sim.Duration { return &s.Workload.TakeEvery }},
	{"scopes on demand", func(s *sim.Scenario) *sim.Duration { return &s.Workload.DemandEvery }},
	{"refused commands", func(s *sim.Scenario) *sim.Duration { return &s.Workload.RefusedEvery }},
	{"upgrades", func(s *sim.Scenario) *sim.Duration { return &s.Workload.UpgradeEvery }},
}
