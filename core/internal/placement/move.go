package placement

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// A shard whose leader can keep it moves only to a worker with room. This file answers rebalancing, assignments and drains.

// Reason says what limits the shards that a worker gets.
type Reason string

// The reasons are those that operators see.
const (
	Opening Reason = "opening" // it must first open the shards that it has been given
	Stalled Reason = "stalled" // the same, and one has taken [core.SlowOpening] or more
	Failing Reason = "failing" // it is paused
	Queued  Reason = "queued"  // it has just started
)

// Step returns how many more shards of the set a worker may be preparing or opening, and what limits that.
func (w *Worker) Step() (room int, why Reason) {
	if why = Opening; w.stalled() {
		why = Stalled
	}
	switch {
	case !w.Reports:
		return w.StepByAge(), Queued
	case w.PauseLeft() > 0:
		return 0, Failing
	case w.Suspect():
		return FirstStep - w.pending() - w.Open, Queued
	case w.Retries(), w.FailedPrepares > 0:
		return FirstStep - w.pending(), why
	}
	return max(FirstStep, w.Open) - w.pending(), why
}

// Room returns how many more shards of the set may begin to move to a worker now, and what limits that.
func (w *Worker) Room() (room int, why Reason) {
	if room, why = w.Step(); room > 0 && w.AwaitsOwn { // any other shard would displace one of its own
		return 0, Queued
	}
	return min(room, w.RoomToPrepare()), why
}

func (w *Worker) stalled() bool { return w.OpeningFor >= core.SlowOpening }

// Blocked reports whether the moves to a worker are not going to start soon.
func (w *Worker) Blocked() bool {
	room, why := w.Step()
	return room <= 0 && why == Stalled
}

// TakesWholeShare reports whether an operator's rebalancing, which takes no steps, may move shards to a worker.
func (w *Worker) TakesWholeShare() bool { return w.standing(Shard{Led: true}) == ready }

// HoldsUpDrain reports whether a drain without a deadline waits, because its best successor has no room.
func (w *Worker) HoldsUpDrain() bool {
	room, _ := w.Room()
	return w.HoldsUpShutdown() || room <= 0 && (w.OnTrial() || w.PauseLeft() > 0)
}

// DrainNames reports whether a drain must name its successor. The shard then counts towards that worker's first step, and no
// election gives it to a worker that has had its first step.
func (p *Pool) DrainNames(w *Worker) bool {
	return w.OnTrial() || p.Shard.CanWait && !p.fewAreOnTrial()
}

// HoldsUpShutdown reports whether a process that stops keeps a shard until its best successor has prepared for others.
func (w *Worker) HoldsUpShutdown() bool { return w.RoomToPrepare() <= 0 }

// KeepsLoading reports whether rebalancing must let a worker finish its loads. Slow and hung look alike, so a worker that has
// opened any shard is taken for slow.
func (w *Worker) KeepsLoading() bool { return w.HasOpened || w.Open > 0 }

// PlanLimit returns how many shards one plan may give a worker. Usually it is planned its whole share, and takes that in steps,
// so that the quickest worker does not take the shares of the others. A share that waited for a broken worker would leave the
// others uneven.
func (p *Pool) PlanLimit(w *Worker) int {
	if w.Reports && (w.Failing() || w.FailedPrepares > 0 || w.stalled() && p.distrusts(w)) {
		room, _ := w.Step()
		return room
	}
	return core.MaxLeads
}

// Patience returns how long a worker may load a shard beyond its first step before rebalancing takes that shard away.
func (p *Pool) Patience(w *Worker) time.Duration {
	if w.KeepsLoading() || !p.distrusts(w) {
		return Never
	}
	var slowest time.Duration
	for i := range p.Workers.Len() {
		if other := p.Workers.At(i); other.Reports && other.Open > 0 {
			slowest = max(slowest, other.SlowestLoad, other.OpeningFor)
		}
	}
	if slowest == 0 || slowest > Never/4 {
		return Never
	}
	return core.SlowOpening + 2*slowest
}
