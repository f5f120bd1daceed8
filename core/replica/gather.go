package replica

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Each batch of a long queue makes hundreds of workers report that they have opened a shard. The registrar gathers those reports,
// because an entry for every few of them would cost more than the batches do. No other command waits, and each takes the waiting
// reports along, so every election still sees the reports that arrived before it.

// gatherTime is how long reports wait after the latest entry that had any.
const gatherTime = 50 * time.Millisecond

// proposalDue returns when the waiting commands must be proposed.
func (r *Replica) proposalDue() core.Time {
	switch t := &r.requests; {
	case len(t.queue) == 0:
		return core.Never
	case r.gathers() && len(t.queue) < core.MaxBatch && !slices.ContainsFunc(t.queue, cannotWait):
		return t.gatherUntil
	}
	return core.MinTime
}

// gathers reports whether no move depends on a report. Rebalancing waits for a long queue, but drains and assignments go on.
func (r *Replica) gathers() bool {
	g := r.env.Registry
	return r.duties.queue.long && !g.AnyDraining() && g.UnmetAssignments() == 0
}

func reportsOpened(c *logpb.Command) bool { return len(c.GetResign().GetOpened()) > 0 }

func cannotWait(c *logpb.Command) bool {
	x := c.GetResign()
	return !reportsOpened(c) || len(x.GivenUp)+len(x.Rests)+len(x.Ready) > 0
}
