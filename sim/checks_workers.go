package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// These checks know which workers are really broken, and ignore what the registry has concluded about them.

const (
	// recoversWithin covers the longest pause of a repaired worker, the moves of its share, and settledFor.
	recoversWithin = 300 * sec
	// settledFor is how long before the end of a run the last shard must have moved.
	settledFor = 15 * sec
	// rescuedWithin covers the patience with a hung worker, and the moves of its shards.
	rescuedWithin = 40 * sec
	// tryLasts is for how long the shards that a worker is offered belong to one try.
	tryLasts = 3 * sec
)

// onlyReleasesFail reports whether healthy workers always have room, and nothing but bad releases moves a shard.
func (s *Scenario) onlyReleasesFail() bool {
	w := s.Workload
	return s.Uniform && !s.scripted() && w.OpenMax > 0 && max(w.OpenMax, w.FinishMax).D() <= sec && w == Workload{OpenMax: w.OpenMax, FinishMax: w.FinishMax} &&
		s.Members > soundWorkers && s.Capacity+s.Zones+s.Deaf+s.FirstProtocol == 0 && s.Workload.UpgradeEvery == 0 && s.Limits == registry.Limits{} &&
		s.RebalanceInterval == 0 && !s.exempt() &&
		!slices.ContainsFunc(s.Faults, func(f FaultRate) bool { return f.Fault != "bad-release" || f.Every.D() < 20*sec })
}

func isShard(scope string) bool { return strings.HasPrefix(scope, core.KindShard+"/") }

// tries counts how often a broken worker has been offered shards.
type tries struct {
	count, life int
	beganAt     int64 // of the latest
	preparedAt  int64 // when its latest try to prepare began
	excusedTo   int64 // until then it may keep what it got while over a third of the workers hung
}

// checkPrepare is called when a member is to prepare for a scope. A failed Prepare costs no call, so its pauses need not grow.
func (w *World) checkPrepare(m *member, scope string) {
	switch pause := time.Duration(w.Now - m.tries.preparedAt); {
	case m.app.defect != failsPreparing && m.app.defect != hangsPreparing:
		w.checkOffer(m, scope)
	case m.app.defect == hangsPreparing || !isShard(scope) || !w.scenario.onlyReleasesFail() || pause < sec: // the same try goes on
	case w.memberWith(w.checks.reference.leaders[scope].Session) == nil: // the failure may be put down to the dead leader
	case m.tries.preparedAt != 0 && pause < tryLasts:
		w.checks.failf(check.BadReleaseProperty, scope, "%s %s, and is asked for %s only %v after its last try", m.processName(), m.app.defect, scope, pause)
	default:
		m.tries.preparedAt = w.Now
	}
}

// checkOffer is called when a member is to prepare for a scope, or has gained it. The pauses between the tries of a broken
// worker must grow. A worker that keeps dying has one try in each life.
func (w *World) checkOffer(m *member, scope string) {
	t, pause := &m.tries, time.Duration(w.Now-m.tries.beganAt)
	endless := m.app.defect.hangs() // its first try never ends
	if m.app.defect == "" || endless || !isShard(scope) || !w.scenario.onlyReleasesFail() {
		return
	}
	if t.count > 0 && (pause < tryLasts || m.app.defect == keepsDying && t.life == m.Incarnation) {
		return
	}
	if least := sec << min(t.count, 8); t.count > 0 && pause < least {
		w.checks.failf(check.BadReleaseProperty, scope, "%s %s, and is offered %s only %v after try %d", m.processName(), m.app.defect, scope, pause, t.count)
	}
	t.count, t.life, t.beganAt = t.count+1, m.Incarnation, w.Now
}

// checkFirstSteps checks that a worker which opens nothing leads no more than its first step of each set.
func (w *World) checkFirstSteps() {
	for _, m := range w.members {
		if m.app.defect == "" || m.app.defect == keepsDying || m.app.defect == beginsToHang || !m.Up || !w.scenario.onlyReleasesFail() {
			continue
		}
		if m.app.defect.hangs() && w.tooManyHang() {
			m.tries.excusedTo = w.Now + int64(rescuedWithin)
		}
		if w.Now < m.tries.excusedTo {
			continue
		}
		ref, led := &w.checks.reference, map[string]int{}
		for _, name := range ref.names {
			if t, ok := ref.leaders[name]; ok && t.Session == m.session && isShard(name) {
				set := transition.SetOf(ref.scopes[name].spec)
				if led[set]++; led[set] > transition.FirstStep {
					w.checks.failf(check.BadReleaseProperty, name, "%s %s, and leads %d shards of %s", m.processName(), m.app.defect, led[set], set)
				}
			}
		}
	}
}

// tooManyHang reports whether over a third of the running workers, rounded up, hang.
func (w *World) tooManyHang() bool {
	running := lists.Count(w.members, func(m *member) bool { return m.Up })
	return lists.Count(w.members, func(m *member) bool { return m.Up && m.app.defect.hangs() }) > transition.Third(running)
}

// checkSpread checks, at the end of a run, that all shards are open and have stopped moving, and that every worker, repaired
// or not, has its share of each set.
func (w *World) checkSpread() {
	state := w.currentState()
	if state == nil || w.health.registrar == 0 || !w.scenario.onlyReleasesFail() || w.scenario.Quiet.D() < recoversWithin {
		return
	}
	sets := map[string]map[uint64]uint32{}
	for _, sc := range state.Scopes {
		id, set := sc.Spec.Id, transition.SetOf(sc.Spec)
		if sc.Opening || sc.Ask != nil || time.Duration(w.replicas[w.health.registrar-1].Wall()-sc.IssuedWallNs) < settledFor {
			w.checks.failf(check.SpreadSetsProperty, id, "%v after the last repair, {%v} has not settled", w.scenario.Quiet.D(), sc)
		}
		if sets[set] == nil {
			sets[set] = map[uint64]uint32{}
		}
		if isShard(id) {
			sets[set][sc.Leader]++
		}
	}
	for _, set := range core.SortedKeys(sets) {
		w.checkShares(set, sets[set], state.Sessions)
	}
}

// checkShares checks that no worker could take a shard and still lead no more per weight than the worker that gave it.
func (w *World) checkShares(set string, led map[uint64]uint32, workers []*logpb.Session) {
	for _, from := range workers {
		for _, to := range workers {
			if n := led[from.Id]; n > 0 && (led[to.Id]+1)*from.Weight <= (n-1)*to.Weight {
				w.checks.failf(check.SpreadSetsProperty, "", "in the end, %s leads %d shards of %s with weight %d, and %s leads %d with weight %d",
					from.MemberId, n, set, from.Weight, to.MemberId, led[to.Id], to.Weight)
			}
		}
	}
}
