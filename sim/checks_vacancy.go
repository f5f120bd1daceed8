package sim

import (
	"time"

	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// vacancy identifies the time between two leaders of a shard.
type vacancy struct {
	shard *declared
	fence uint64 // of the former leader
}

// checkVacancies adds up the time in which a vacant shard has had any candidate under one healthy registrar. ElectionSLA needs
// one member that stays, so it cannot see a shard whose candidates keep changing.
func (w *World) checkVacancies() {
	c, state := w.checks, w.currentState()
	if w.health.term.replica == 0 || w.Now <= w.health.troubled {
		clear(c.vacant)
		return
	}
	if state == nil {
		return
	}
	w.checkOrphans(state)
	for _, sc := range transition.OwedShards(state, w.scenario.Limits) {
		v := vacancy{c.reference.scopes[sc.Spec.Id], sc.Fence}
		if c.vacant[v] += sampleEvery; c.vacant[v] > w.scenario.electionWindow()+transition.SecondWait(sc) {
			c.failf(check.VacancyDeadlineProperty, sc.Spec.Id, "%s is still vacant after %v with candidates that have room", sc.Spec.Id, c.vacant[v])
		}
	}
}

// vacancies holds how long each shard has waited although it had a candidate.
type vacancies map[vacancy]time.Duration

// currentState returns the state of the reference, or nil if the shadow does not have it.
func (w *World) currentState() *transition.State {
	if c := w.checks; c.shadow.registry != nil && c.shadow.state.Revision == c.reference.revision {
		return c.shadow.state
	}
	return nil
}
