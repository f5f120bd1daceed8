package replica

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// This file has leaders elected for the scopes that entries have left vacant.

const (
	// electPause is the time between two looks for vacancies, so that keepalives and heartbeats are heard in between.
	electPause = 25 * time.Millisecond
	// plansPerRegistry is how many plans it takes at most to elect every scope, unless new vacancies come.
	plansPerRegistry = 16
	// standbyStep is how much longer each copy in direct mode waits for the next batch than the copy before it.
	standbyStep = 500 * time.Millisecond
)

// queue is the state of the work on queued shards.
type queue struct {
	at core.Time // when to plan the next batch
	// long means that more than one batch was queued at the last look.
	long bool
	// empty means that the last plan found nothing, and no entry has left a vacancy since.
	empty bool
	// postponed is [registry.Outcome.Postponed] of the latest entry.
	postponed bool
	// batch is the request id of this replica's latest batch.
	batch string
	// planned are the shards of the next batches. A plan reads every scope, so it covers more batches in a large registry.
	planned []string
}

func electCommand(scopes []string) *logpb.Command {
	return &logpb.Command{Kind: &logpb.Command_Elect{Elect: &logpb.Elect{Scopes: scopes}}}
}

// elect handles the vacancies that are not paced. It looks at some at a time, until it has seen all without finding one.
func (r *Replica) elect() {
	d := &r.duties
	if r.env.Now < d.electAt {
		return
	}
	scopes, next, waiting := r.env.Registry.PlanUnpaced(d.elections, r.env.Wall)
	d.elections, d.electAgain = next, d.electAgain || waiting
	switch {
	case len(scopes) > 0:
		d.electAgain = true                                     // the log may refuse the command
		d.electAt = r.env.Now.Add(r.env.Config.ElectionTimeout) // sooner, once they are elected
		r.initiate(electCommand(scopes))
	case d.elections > 0 || d.electAgain:
		d.electAgain = d.elections > 0 && d.electAgain
		d.electAt = r.env.Now.Add(electPause)
	default:
		d.electAt = core.Never
	}
}

// electBatch proposes the next batch of queued shards, once the rest after the previous one has ended.
func (r *Replica) electBatch() {
	q, now := &r.duties.queue, r.env.Now
	if now < q.at {
		return
	}
	q.at = core.Never
	if occupied, until := r.pacer.occupied(now, true); occupied > 0 {
		q.at = min(until, now.Add(r.env.Config.ElectionTimeout))
		return
	}
	size := r.batchSize()
	var waiting int
	if len(q.planned) < size && !q.empty {
		_, scopes, _ := r.env.Registry.Count()
		plan := r.env.Registry.PlanBatch(size+scopes/plansPerRegistry, r.env.Wall)
		q.planned, waiting, q.empty = plan.Shards, plan.Waiting, len(plan.Shards)+plan.Waiting == 0
	}
	n := min(size, len(q.planned))
	switch q.long = n == size; {
	case n > 0:
		c := r.initiate(electCommand(q.planned[:n:n]))
		r.proposed(c, n, true)
		q.at, q.batch, q.planned = now.Add(r.env.Config.ElectionTimeout), c.RequestId, q.planned[n:] // sooner, once they are elected
	case q.postponed:
		r.continueShutdowns()
	case waiting > 0 && r.env.TermOpen:
		q.at = now.Add(electPause * time.Duration(1+waiting/core.MaxShardBatch))
	}
}

// continueShutdowns proposes an entry as soon as that has room for more handovers. It needs no command, so it gets an empty batch.
func (r *Replica) continueShutdowns() {
	q, now := &r.duties.queue, r.env.Now
	if occupied, until := r.pacer.occupied(now, false); occupied >= r.batchSize() {
		q.at = min(until, now.Add(r.env.Config.ElectionTimeout))
		return
	}
	r.initiate(electCommand(nil))
	q.at = now.Add(r.env.Config.ElectionTimeout) // sooner, once it is applied
}

// continueElections follows an entry that may have left vacancies, or has elected a batch.
func (r *Replica) continueElections(out *registry.Outcome) {
	d, soon := &r.duties, r.env.Now.Add(electPause)
	if out.Unfilled || r.direct != nil { // there, other copies may elect too
		d.queue.planned, d.queue.empty = nil, false
	}
	if d.queue.postponed = out.Postponed; !r.env.TermOpen {
		r.standBy(out)
		return
	}
	if out.Unfilled {
		d.electAgain, d.electAt = true, min(d.electAt, soon)
	}
	switch q, batch := &d.queue, slices.ContainsFunc(out.Commands, elects); {
	case len(out.Records) > 0 && (out.Queued || batch && q.long): // the rest is pause enough
		q.at, q.long = r.env.Now, true
	case out.Unfilled || out.Postponed || batch:
		q.at = min(q.at, soon)
	}
}

func elects(c *logpb.Command) bool { return c.GetElect() != nil }

// standBy lets a copy that is not the steward continue a queue, because it takes part of a TTL to notice that the steward has died.
// The copies step in one after another, and the one that has appended a batch also appends the next.
func (r *Replica) standBy(out *registry.Outcome) {
	if r.direct == nil || !out.Queued && !out.Postponed && !slices.ContainsFunc(out.Commands, elects) {
		return
	}
	q, at := &r.duties.queue, core.Never
	if place, ok := r.direct.Seniority(); ok {
		at = r.env.Now.Add(time.Duration(place) * standbyStep)
	}
	if out.Queued || out.Postponed {
		q.at = min(q.at, at)
	}
	for _, c := range out.Commands {
		switch n := len(c.GetElect().GetScopes()); {
		case n < r.batchSize():
		case c.RequestId == q.batch:
			q.at = r.env.Now.Add(electPause)
		default:
			q.at = at
		}
	}
}
