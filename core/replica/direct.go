package replica

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// In direct mode every replica appends for itself, and its log keeps the leases. Of a registrar's work only the planning
// remains. A replica does that while the log calls it a steward, which counts as its term.

// beginStewardship starts the duties that plan moves and end waits.
func (r *Replica) beginStewardship() {
	r.env.TermOpen = true
	r.duties.forget()
	r.duties.open(r.env.Now, r.env.Config.RebalanceInterval)
	r.duties.activateAt = core.Never
	r.duties.collectAt = r.env.Now // a steward may live for less than CollectInterval
	if wait := r.env.Registry.Wait(); wait > 0 {
		// Reading a snapshot interrupts the stewardship, and must not restart the wait.
		_, r.duties.formation = r.env.Registry.Forming()
		r.duties.formAt = r.direct.TermBegan().Add(r.env.Config.Epsilon.Stretch(wait))
	}
	r.beginAdvice()
	r.scheduleDrains()
}

// doubtsClock reports whether this replica may be a steward only because its wall clock is ahead. It must then move nothing,
// because pauses, holds and deadlines would all seem to be over.
func (r *Replica) doubtsClock() bool { return r.direct != nil && r.direct.StewardLooksDead() }

// refuseDirect refuses the commands that direct mode does not support, and sessions beyond its limits.
func (r *Replica) refuseDirect(c *logpb.Command) error {
	if r.direct == nil {
		return nil
	}
	switch k := c.Kind.(type) {
	case *logpb.Command_AddNode, *logpb.Command_RemoveNode, *logpb.Command_ReplaceNode, *logpb.Command_MoveRegistrar, *logpb.Command_WriteLease:
		return core.Refuse(core.CodeUnsupported, "this needs a cluster of nodes, and the registry is in direct mode")
	case *logpb.Command_OpenSession:
		return r.refuseSession(c, time.Duration(k.OpenSession.TtlNs))
	}
	return nil
}

func (r *Replica) refuseSession(c *logpb.Command, ttl time.Duration) error {
	if ttl < core.MinDirectTTL || ttl > core.MaxJobTTL {
		return core.Invalid("ttl", "%v; want %v to %v in direct mode", ttl, core.MinDirectTTL, core.MaxJobTTL)
	}
	g := r.env.Registry
	_, replaces := g.Session(core.SessionID(c.GetOpenSession().Replaces))
	if full := g.DirectLimit(c.GetOpenSession(), ttl); full != nil && !replaces && g.Replied(c) == nil {
		return full
	}
	return nil
}
