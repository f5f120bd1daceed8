package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/omnirelay/leadership/core"
)

// effect is what a leader does to a resource.
type effect struct {
	scope string
	fence uint64
	seq   uint64
}

// resource is something that leaders act on. Its guard refuses older leaders. The guard's
// mark is durable together with the effect.
type resource struct {
	w       *World
	name    string
	at      endpoint
	rng     *rand.Rand
	up      bool
	guard   *core.Guard
	marks   map[string]uint64 // the highest fences accepted, even if the guard has forgotten them
	highest uint64            // of all marks
}

func newResource(w *World, name string, at endpoint, rng *rand.Rand) *resource {
	r := &resource{w: w, name: name, at: at, rng: rng, marks: map[string]uint64{}}
	r.start(nil)
	return r
}

func (r *resource) start(stored map[string]uint64) {
	r.up, r.guard = true, core.NewGuard(stored)
	if limit := r.w.scenario.GuardMarks; limit > 0 {
		r.guard.SetLimit(limit)
	}
}

// receive applies an effect or refuses it.
func (r *resource) receive(e effect) {
	if !r.up {
		return
	}
	r.w.Digest.Words(uint64(r.w.Now), uint64(r.at), e.fence, e.seq)
	if err := r.guard.Admit(e.scope, e.fence); err != nil {
		r.checkRefused(e)
		r.w.stats.StaleEffectsRefused++
		r.w.tracef(e.scope, "%s refused effect %d under fence %d", r.name, e.seq, e.fence)
		return
	}
	r.marks[e.scope], r.highest = e.fence, max(r.highest, e.fence)
	r.checkMarks()
	r.w.stats.EffectsApplied++
	if t := r.w.trace; t != nil {
		t.write(r.w.Now, e.scope, fmt.Sprintf("%s accepts an effect on %s under fence %d", r.name, e.scope, e.fence))
	}
	r.w.driver.effectAccepted(e)
	r.w.checks.noStaleEffect.Applied(r.w.Now, r.name, e.scope, e.fence)
}

// restart stops the resource for d. It restarts with the marks on its disk.
func (r *resource) restart(d time.Duration) {
	if !r.up {
		return
	}
	r.up = false
	r.w.After(d, func() {
		r.start(r.guard.Marks())
	})
}
