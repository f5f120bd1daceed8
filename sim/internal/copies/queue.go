package copies

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// This file interrupts the queue of shards, and checks that it goes on.

const probeStewardKilled = "steward killed amid a queue"

// standbyStep is how long a queue may stand still for each older copy that does not continue it.
const standbyStep = 500 * ms

// drawQueues gives some seeds with small batches many queues, and leases so long that a wait for a dead steward shows.
func (w *World) drawQueues() {
	if w.options.Batch == 0 || !chance(w.Source("queues"), 20) {
		return
	}
	m := &w.mix
	m.services, m.ttls, m.notified, m.witnessed, m.old = 4, []time.Duration{6 * sec}, 100, 100, false
	w.every(4*sec, w.killCopy)
}

// followQueue checks the limit of an accepted entry, and notes what it has done to the queue.
func (w *World) followQueue(e *entry, content *logpb.Entry, out *registry.Outcome) {
	limit, batch := int(content.GetMaxShards()), cmp.Or(w.options.Batch, core.MaxShardBatch)
	// A jump has no limit, nor has the repetition of a resignation that was lost before it.
	recovers := e.jump == e || len(out.Commands) == 1 && e.parent.session(core.SessionID(out.Commands[0].GetResign().GetSession())).GetSuspendedAt() != 0
	if !recovers && !e.parent.outdated() && limit != batch {
		w.failf(check.PacedShardsProperty, "", "entry %d is limited to %d shards, and not to one batch of %d", e.Index, limit, batch)
	}
	if lists.Count(out.Commands, func(c *logpb.Command) bool { return c.GetElect() != nil }) > 0 {
		w.progress.batchAt = w.Now
	}
	if len(e.state.EndedSessions) > 0 && len(e.parent.state.EndedSessions) == 0 {
		w.progress.queuedAt = w.Now
		w.After(pick(w.rng, 0, 0, 2*w.mix.latency), w.interruptQueue)
	}
}

// interruptQueue may kill the steward, or make the copies jump.
func (w *World) interruptQueue() {
	steward := lists.First(w.primary.end.sessions(), func(s *logpb.Session) bool { return !s.Noted })
	switch n := w.rng.IntN(8); {
	case w.left() == 0 || steward == nil:
	case n < 3 && w.progress.byName[steward.MemberId].Up:
		w.probe(probeStewardKilled)
		w.progress.byName[steward.MemberId].Kill() // without a witness
		w.After(w.lasting(4*sec), w.rescale)
	case n == 3:
		w.restartStore()
	}
}

// checkQueue checks that every orphan is reached, and that no copy which has seen the queue begin waits for a dead steward.
func (w *World) checkQueue() {
	e, p := w.primary.end, &w.progress
	orphans := transition.Orphans(e.state)
	if len(orphans) == 0 {
		return
	}
	var served time.Duration
	for older, s := range slices.DeleteFunc(slices.Clone(e.sessions()), (*logpb.Session).GetNoted) {
		c := p.byName[s.MemberId]
		if !c.Up || c.leaving || c.member.Session() != core.SessionID(s.Id) {
			continue
		}
		served = max(served, w.healthy(c))
		still, limit := w.since(max(p.queuedAt, p.batchAt)), time.Duration(older)*standbyStep+slack
		if w.mix.notified < 100 {
			limit += pollWithin(c.ttl)
		}
		if w.healthy(c) > w.since(p.queuedAt)+slack && still > limit {
			w.failf(check.QueueDeadlineProperty, orphans[0].Spec.Id, "the queue has stood still for %v, although %s is healthy", still, c.Name)
		}
	}
	for _, sc := range orphans {
		w.owe(debt{check.QueueDeadlineProperty, sc.Spec.Id, "a shard has named its expired leader", sc.Fence}, served, core.DefaultMaxElectionWindow)
	}
}
