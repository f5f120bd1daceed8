package sim

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/copies"
)

// Report is the result of one run.
type Report struct {
	Seed       uint64
	Scenario   string
	Violations []check.Violation // the first of each property; empty: it passed
	Hash       string
	Simulated  time.Duration
	Wall       time.Duration
	Stats      Stats
	// Incident is the timeline of a scenario with a script, as lines of text for people.
	Incident []string `json:",omitempty"`
}

// Violated returns the first violation of one of the properties.
func (r *Report) Violated(looked []check.Property) (check.Violation, bool) {
	i := slices.IndexFunc(r.Violations, func(v check.Violation) bool { return slices.Contains(looked, v.Property) })
	if i < 0 {
		return check.Violation{}, false
	}
	return r.Violations[i], true
}

// Stats counts what happened in a run, or in a sweep of runs.
type Stats struct {
	Elections           map[string]int // by what made the scope vacant
	Expiries            int            // sessions
	Crashes             int            // replica processes
	MemberCrashes       int
	Cuts                int
	Terms               int
	SnapshotInstalls    int
	StaleEffectsRefused int
	EffectsApplied      int
	Resignations        int
	Closes              int
	DiskErrors          int
	Reads               int
	StoreCalls          int
	StoreRestarts       int
	StoreFailOvers      int
	Jumps               int
	// SplitBrains counts reports by reason, Observations the changes of what the log holds
	// from gossip.
	SplitBrains  map[string]int
	Observations int
	// Failovers has one entry for each time that a scope lost its leader to a fault: the time from the fault until
	// a member gained the scope under a higher fence. Handovers are not included.
	Failovers []time.Duration
	// Unended counts the failovers that had not ended when the run did.
	Unended int
	// Probes counts how often each coverage probe was reached.
	Probes map[string]int

	vacatedBy map[string]string
}

// Failover is a percentile of Failovers; 0: there were none.
func (s *Stats) Failover(percentile int) time.Duration {
	if len(s.Failovers) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(s.Failovers))
	return sorted[(len(sorted)*percentile+99)/100-1]
}

// record counts an election under the reason that ended the previous leadership.
func (s *Stats) record(r *core.Record) {
	if s.Elections == nil {
		s.Elections, s.vacatedBy = map[string]int{}, map[string]string{}
	}
	switch k := core.EventKind(r.Kind); {
	case k == core.EventElected:
		s.Elections[s.vacatedBy[r.Scope]]++
	case k.EndsLeadership() || k == core.EventScopeDeclared:
		s.vacatedBy[r.Scope] = r.Reason
	case k == core.EventMemberObserved:
		s.Observations++
	case k == core.EventSplitBrain:
		s.SplitBrains = sum(s.SplitBrains, map[string]int{r.Reason: 1})
	}
}

// Add adds another run's counts.
func (s *Stats) Add(o *Stats) {
	s.Elections, s.SplitBrains, s.Probes = sum(s.Elections, o.Elections), sum(s.SplitBrains, o.SplitBrains), sum(s.Probes, o.Probes)
	s.Failovers = append(s.Failovers, o.Failovers...)
	for field, count := range reflect.ValueOf(s).Elem().Fields() {
		if count.Kind() == reflect.Int {
			count.SetInt(count.Int() + reflect.ValueOf(o).Elem().FieldByIndex(field.Index).Int())
		}
	}
}

// sum adds counts to total, which may be nil, and returns it.
func sum(total, counts map[string]int) map[string]int {
	if total == nil {
		total = map[string]int{}
	}
	for name, n := range counts {
		total[name] += n
	}
	return total
}

// Causes lists the causes of elections, sorted.
func (s *Stats) Causes() []string { return slices.Sorted(maps.Keys(s.Elections)) }

// causesOfElections are the causes that a sweep must have seen.
var causesOfElections = []string{
	core.ReasonScopeDeclared, core.ReasonExpired, core.ReasonResigned, core.ReasonSessionEnded, core.ReasonReplaced,
	core.AskTransfer, core.AskDrain, core.AskRebalance,
}

// Missing names what a sweep over every fault should have seen and did not: a simulator that
// no longer reaches something must not look like a success.
func (s *Stats) Missing(log Log) []string {
	if log == LogDirect {
		return copies.Missing(s.Probes)
	}
	counts := map[string]int{
		"expiries": s.Expiries, "crashes": s.Crashes, "cuts": s.Cuts,
		"snapshot installs": s.SnapshotInstalls, "refused stale effects": s.StaleEffectsRefused,
	}
	for _, cause := range causesOfElections {
		counts["elections after "+cause] = s.Elections[cause]
	}
	if log == LogCAS {
		counts["store restarts"], counts["store fail-overs"] = s.StoreRestarts, s.StoreFailOvers
	}
	missing := slices.Concat(core.SortedKeysWhere(counts, func(n int) bool { return n == 0 }), missingProbes(s, log))
	slices.Sort(missing)
	return missing
}

func (w *World) report(wall time.Duration) Report {
	return Report{
		Seed: w.seed, Scenario: w.scenario.Name, Violations: w.checks.violations, Hash: w.Digest.String(),
		Simulated: time.Duration(w.Now), Wall: wall, Stats: w.stats, Incident: w.incidentLines(),
	}
}
