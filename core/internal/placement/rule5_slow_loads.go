package placement

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// Rule 5, slow loads. Rebalancing lets a worker finish its loads, unless they exceed its share, or the worker seems to hang.

// KeepsLoading reports whether rebalancing must let a worker finish its loads. Slow and hung look alike, so a worker that has
// opened any shard is taken for slow.
func (w *Worker) KeepsLoading() bool { return w.HasOpened || w.Open > 0 }

// Surplus returns how many of its unopened shards a worker may give up nevertheless, from protocol 10 on: those beyond its fair
// share, rounded up. Its open shards do not count. So that many would have to move and be loaded again in any case, and it does
// not matter whether their loads are queued or nearly done.
func (p *Pool) Surplus(w *Worker) int {
	all := int64(max(p.Workers.Weight(), 1))
	return max(0, w.Opening-int((int64(p.Shard.SetSize)*int64(w.Weight)+all-1)/all))
}

// BeyondFirstStep reports whether a hung worker with a number of unopened shards can lose one. It keeps the others as its trial.
func BeyondFirstStep(unopened int) bool { return unopened > firstStep }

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

func (w *Worker) stalled() bool { return w.OpeningFor >= core.SlowOpening }

// blocked reports whether the moves to a worker are not going to start soon.
func (w *Worker) blocked() bool {
	loadsSlowly := w.step() <= 0 && w.HeldBack() == Stalled
	preparesSlowly := w.PrepareTimeout > core.MaxPrepare && w.Preparing > 0 && !w.hasRoom()
	return loadsSlowly || preparesSlowly
}
