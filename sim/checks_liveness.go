package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/sim/check"
)

// checkLiveness checks for what should have happened by now.
func (w *World) checkLiveness() {
	w.checkCampaigned()
	if w.checks.bounded != nil {
		w.checks.bounded.Check(w.Now)
	}
	if w.checks.splitBrain != nil {
		w.checks.splitBrain.Check(w.Now)
	}
	if w.checks.sla != nil {
		if w.health.suspects == nil {
			w.health.suspects = map[string]int64{}
		}
		w.checkHandOver()
		w.sampleExemptions()
		w.checkUnled()
		w.checkVacancies()
		w.checkFirstSteps()
		w.checkDeadlines()
		w.checkOwedMoves()
	}
}

// suspect makes the next sample look at a scope that may have gained or lost its leader.
func (h *health) suspect(scope string) {
	if _, ok := h.suspects[scope]; !ok && h.suspects != nil {
		h.suspects[scope] = never
	}
}

// checkUnled samples the scopes that may have no leader. Every other scope had one at the last sample, and
// that member's grants and lease have not changed.
func (w *World) checkUnled() {
	h := &w.health
	for _, m := range w.members {
		if len(m.believed.grants) > 0 && m.believed.lapsed(m) {
			for _, g := range m.believed.grants {
				h.suspect(g.scope)
			}
		}
	}
	if len(h.suspects) == 0 {
		return
	}
	window := int64(w.scenario.electionWindow())
	for _, name := range slices.Sorted(maps.Keys(h.suspects)) {
		s := w.checks.reference.scopes[name]
		if s == nil {
			delete(h.suspects, name)
			continue
		}
		led, since, within := w.led(name), never, time.Duration(0)
		if led {
			delete(h.suspects, name)
		} else if h.suspects[name] = min(h.suspects[name], w.Now); w.Now-h.suspects[name] > window {
			since, within = w.owedSince(s) // no election is due within the window
		}
		w.checks.sla.Sample(w.Now, name, led, since, within)
	}
}

// noteLed tells ElectionSLA about a leadership that may be too short for any sample to see.
func (w *World) noteLed(scope string) {
	if w.checks.sla != nil {
		w.checks.sla.Sample(w.Now, scope, true, never, 0)
	}
}

// owedSince returns since when a scope should have a leader, and within which time. The member that can lead it soonest decides.
func (w *World) owedSince(s *declared) (since int64, within time.Duration) {
	ref := &w.checks.reference
	since, leaderTTL := never, ref.ttls[ref.leaders[s.spec.Id].Session]
	for _, m := range w.members {
		from, takes := w.exemptUntil(m, s), w.scenario.unledFor(max(m.ttl, leaderTTL))
		if from != never && from+int64(takes) < since+int64(within) {
			since, within = from, takes
		}
	}
	return since, within
}

// checkStarted checks, at the end of a run, that the cluster has had a registrar. Without one no scope is declared, and no other
// property has anything to check.
func (w *World) checkStarted() {
	long := w.Now - int64(w.scenario.electionWindow())
	stable := slices.ContainsFunc(w.health.majorities, func(m majority) bool { return m.since <= long })
	allUp := !slices.ContainsFunc(w.replicas[:w.scenario.Replicas], func(r *replica) bool { return !r.Up || r.upAt > long })
	if w.checks.sla != nil && w.health.registrar == 0 && stable && allUp {
		w.checks.failf(check.ElectionSLAProperty, "", "no replica has ever become registrar, although all are running and a majority is stable")
	}
}
