package sim

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/sim/check"
)

// loadsPerChange is how often a shard may be loaded after the workers have last changed. Rebalancing may take it to a substitute
// and then to its former owner, and again when a repaired worker's pause ends.
const loadsPerChange = 4

// loads counts how often each shard has been loaded since a worker last started, stopped, broke or was repaired.
type loads struct {
	since  int64
	counts map[string]int
}

// onlyWorkersChange reports whether nothing moves a shard but the starts, stops and failures of workers.
func (s *Scenario) onlyWorkersChange() bool {
	w := s.Workload
	return s.Uniform && !s.scripted() && w.OpenMax > 0 && w == Workload{OpenMax: w.OpenMax, FinishMax: w.FinishMax, ShutdownEvery: w.ShutdownEvery} &&
		s.Zones+s.Deaf+s.FirstProtocol == 0 && s.Workload.UpgradeEvery == 0 && !s.exempt() && !slices.ContainsFunc(s.Faults, func(f FaultRate) bool {
		return !slices.Contains([]string{"bad-release", "loads-fail", "member-crash"}, f.Fault)
	})
}

// workersChanged starts the counts again.
func (w *World) workersChanged() { w.checks.loads = loads{since: w.Now} }

// checkLoads is called when a member has gained a scope. While loads fail, each worker may try a shard, and then it may be tried
// about once a second, however many workers there are.
func (w *World) checkLoads(scope string) {
	if !isShard(scope) || !w.scenario.onlyWorkersChange() {
		return
	}
	l := &w.checks.loads
	if l.counts == nil {
		l.counts = map[string]int{}
	}
	most, passed := loadsPerChange, time.Duration(w.Now-l.since)
	if w.nemesis.outages > 0 || slices.ContainsFunc(w.members, func(m *member) bool { return m.app.defect != "" }) {
		most += 2*len(w.members) + int(passed/sec)
	}
	if l.counts[scope]++; l.counts[scope] > most {
		w.checks.failf(check.BoundedMovesProperty, scope, "%s has been loaded %d times in the %v since the workers last changed", scope, l.counts[scope], passed)
	}
}
