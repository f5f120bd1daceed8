package replica

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A drain cannot move a scope while nobody else can lead it. The registrar looks for such
// scopes every drainEvery, and asks for at most drainMoves of them at a time.
const (
	drainEvery = time.Second
	drainMoves = 64
)

// scheduleDrains schedules a look at the drains, and at those who have a time to let go, if there are
// any.
func (r *Replica) scheduleDrains() {
	if r.env.TermOpen && r.env.Registry.AnyTimed() {
		r.duties.insistAt = min(r.duties.insistAt, r.env.Now.Add(insistEvery))
	}
	if r.env.TermOpen && r.env.Registry.AnyDraining() && r.duties.drainAt == core.Never {
		r.duties.drainAt = r.env.Now.Add(drainEvery)
	}
}

// continueDrains continues the drains, in the name of whoever requested them. A hand-over
// that was cancelled is requested again: only lifting the cordon ends a drain. After a look
// that found nothing, the next one follows a change of the registry.
func (r *Replica) continueDrains() {
	d := &r.duties
	if r.env.Now < d.drainAt {
		return
	}
	d.drainAt = core.Never
	if !r.env.Registry.AnyDraining() {
		return
	}
	now := r.env.Registry.Revision()
	moves, next := r.env.Registry.PlanDrains(d.drains.from(now), drainMoves)
	switch {
	case len(moves) == 0:
		if d.drains.next = next; next != 0 {
			d.drainAt = r.env.Now.Add(drainEvery / 16)
		} else if d.drains.began != now {
			d.drainAt = r.env.Now.Add(drainEvery)
		}
	case len(moves) == drainMoves:
		d.drainAt = r.env.Now.Add(drainEvery / 10)
	default:
		d.drainAt = r.env.Now.Add(drainEvery)
	}
	for _, m := range moves {
		token, _ := r.env.Registry.Token(m.Scope)
		c := r.env.Own(&logpb.Command{Kind: &logpb.Command_Transfer{
			Transfer: &logpb.Transfer{Scope: m.Scope, Fence: m.Fence, Reason: core.AskDrain, WithinNs: r.env.Registry.DrainWithin(token.LeaderID)},
		}})
		if asked := r.env.Registry.DrainRecord(token.LeaderID); asked != nil {
			c.Actor, c.Why = asked.Actor, asked.Why
		}
		r.requests.enqueue(c)
	}
}

// insistEvery is how often the registrar looks for leaders whose time to let go is over.
const insistEvery = 100 * time.Millisecond

// insist tells leaders to let go at once whose time for it is over.
func (r *Replica) insist() {
	d, g := &r.duties, r.env.Registry
	if r.env.Now < d.insistAt {
		return
	}
	if d.insistAt = core.Never; g.AnyTimed() {
		d.insistAt = r.env.Now.Add(insistEvery)
	}
	if late := g.Overdue(r.env.Wall, core.MaxScopesPerCmd); len(late) > 0 {
		r.requests.enqueue(r.env.Own(&logpb.Command{Kind: &logpb.Command_Insist{Insist: &logpb.Insist{Leaderships: late}}}))
	}
}
