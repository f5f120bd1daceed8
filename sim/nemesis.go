package sim

import (
	"math/rand/v2"
	"time"

	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// nemesis injects faults at random moments, and ends them all before the quiet part.
type nemesis struct {
	w        *World
	rng      *rand.Rand
	over     bool // the quiet part has begun
	began    kernel.Faults
	undo     []func()
	restarts int // of members in turn
	outages  int // of the workers' own database, during which every load fails
	triggers
}

func newNemesis(w *World, rng *rand.Rand) *nemesis { return &nemesis{w: w, rng: rng} }

func (n *nemesis) begin() {
	for _, f := range n.w.scenario.Faults {
		n.schedule(f)
	}
	n.w.At(int64(n.w.scenario.Duration-n.w.scenario.Quiet), n.quiet)
}

// schedule injects f now and then.
func (n *nemesis) schedule(f FaultRate) {
	wait := f.Every.D()
	if !f.Steady {
		wait = spread(n.rng, wait)
	}
	n.w.After(wait, func() {
		if n.over {
			return
		}
		d := f.Min.D() + time.Duration(n.rng.Int64N(int64(f.Max-f.Min)+1))
		n.w.tracef("", "fault: %s for up to %v", f.Fault, d)
		if t := n.w.trace; t != nil && t.timeline != nil {
			t.timeline.injected(f.Fault, min(d, n.left()))
		}
		n.began.Note(n.w.Now)
		faults[f.Fault](n, d)
		n.w.healthChanged()
		n.schedule(f)
	})
}

// lasting makes a fault last for d: undo runs after that, or when the quiet part begins.
func (n *nemesis) lasting(d time.Duration, undo func()) {
	n.began.Note(n.w.Now) // it may have waited for a trigger
	done := false
	once := func() {
		if !done {
			done = true
			undo()
			n.w.healthChanged()
		}
	}
	n.w.After(d, once)
	n.undo = append(n.undo, once)
}

// quiet ends all faults.
func (n *nemesis) quiet() {
	n.over = true
	n.w.tracef("", "quiet: all faults end")
	for _, undo := range n.undo {
		undo()
	}
	n.undo = nil
	n.trap.end()
	n.triggers = triggers{}
	for _, r := range n.w.replicas {
		r.CrashAfter, r.disk.failNext = 0, false
	}
}

// downtime is how long a process that ended stays down.
func (n *nemesis) downtime() time.Duration {
	if n.over {
		return 200 * ms
	}
	if n.hasty {
		n.hasty = false
		return time.Duration(1+n.rng.IntN(60)) * ms
	}
	if n.rng.IntN(3) == 0 {
		return time.Duration(n.rng.Int64N(int64(5 * sec)))
	}
	return time.Duration(20+n.rng.IntN(800)) * ms
}

func (n *nemesis) anyReplica() *replica { return pick(n.rng, n.w.running()...) }

func (n *nemesis) anyMember() *member { return n.w.members[n.rng.IntN(len(n.w.members))] }

// registrar returns the replica that leads the log: that of the newest term, if several
// believe they do; any replica, if there is none.
func (n *nemesis) registrar() *replica {
	var found *replica
	for _, r := range n.w.replicas {
		if r.Up && r.status.IsRegistrar && (found == nil || r.status.RaftTerm > found.status.RaftTerm) {
			found = r
		}
	}
	if found == nil {
		return n.anyReplica()
	}
	return found
}

// left is the time until the quiet part begins.
func (n *nemesis) left() time.Duration {
	return time.Duration(int64(n.w.scenario.Duration-n.w.scenario.Quiet) - n.w.Now)
}
