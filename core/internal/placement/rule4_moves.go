package placement

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// Rule 4, moves. A shard whose leader can keep it moves only to a worker with room.

// MovesPerRound returns how many of the planned moves one round of rebalancing may start: a sixth, so that a thousand shards
// are spread in half a minute, and at least four. It also paces scopes that are not shards. Only the registrar calls it, so it is
// not part of the protocol.
func MovesPerRound(planned int) int { return max(4, planned/6) }

// step returns how many more shards of the set a worker may be preparing or opening.
func (w *Worker) step() int {
	switch {
	case !w.Reports:
		return w.stepByAge()
	case w.PauseLeft() > 0: // rule 6
		return 0
	case w.isSuspect(): // rule 8
		return firstStep - w.pending() - w.Open
	case w.retries(), w.FailedPrepares > 0: // rule 1
		return firstStep - w.pending()
	}
	return max(firstStep, w.Open) - w.pending()
}

// hasRoom reports whether another shard of the set may begin to move to a worker now. While the worker awaits its own shards, any
// other would displace one of them.
func (w *Worker) hasRoom() bool { return w.step() > 0 && !w.AwaitsOwn && w.mayPrepare() }

// mayPrepare reports whether a process may be asked to prepare for another shard. One without Prepare always may.
func (p *Process) mayPrepare() bool {
	return p.Preparing < max(core.MaxAssignedPrepares, p.Shards/4) || !p.Prepares
}

func (w *Worker) takesAssigned() bool {
	preparesEnough := w.Preparing >= core.MaxAssignedPrepares && !w.PreparesNow
	return !preparesEnough && (w.Receives || w.hasRoom())
}

// takesDrained lets a drain exceed any step but a first one.
func (w *Worker) takesDrained() bool {
	keepsToStep := w.onTrial() || w.PauseLeft() > 0
	return w.mayPrepare() && (!keepsToStep || w.hasRoom())
}

// DrainNames reports whether a drain must name its successor. The shard then counts towards that worker's first step, and no
// election gives it to a worker that has had its first step.
func (p *Pool) DrainNames(w *Worker) bool {
	return w.onTrial() || p.Shard.CanWait && !p.fewAreOnTrial()
}

// PlanLimit returns how many shards one plan may give a worker. Usually it is planned its whole share, and takes that in steps,
// so that the quickest worker does not take the shares of the others. A share that waited for a broken worker would leave the
// others uneven.
func (p *Pool) PlanLimit(w *Worker) int {
	if w.Reports && p.seemsBroken(w) {
		return w.step()
	}
	return core.MaxLeads
}

// seemsBroken reports whether a worker fails or hangs.
func (p *Pool) seemsBroken(w *Worker) bool {
	hangs := w.stalled() && p.distrusts(w)
	return w.Failing() || w.FailedPrepares > 0 || hangs
}

// A process that reports nothing earns its steps by age instead.
const (
	// ServedAfter is how long a process that reports nothing must lead a shard before that enlarges its next step.
	ServedAfter = 1500 * time.Millisecond
	// provenShards is the number of shards that ends the probation of such a process early.
	provenShards = 32
)

// StepsByAge reports whether a process that reports nothing still gets its shards in steps.
func (p *Process) StepsByAge() bool {
	return p.Shards < provenShards && p.Age < core.Probation && !p.Node
}

// stepByAge returns how many more shards may begin to move to a worker that reports nothing: as many as it has served.
func (w *Worker) stepByAge() int {
	if !w.StepsByAge() {
		return core.MaxLeads
	}
	return w.Served + max(w.Served, firstStep) - w.Shards - w.Arriving
}
