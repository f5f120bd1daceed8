package log

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// Planner composes commands in direct mode that depend on the exact state of the registry, such as its next fencing token.
type Planner interface {
	// Fetched is called after each fetch that has reached the end of the log.
	Fetched(g *registry.Registry, wallNs int64, hints []store.Cell)
	// Plan is called after that, after an append, and for [Input.Replan]. g may be stale: the commands begin the entry that follows
	// g, or are not appended at all. They must be valid, and fit into three quarters of an entry. needsFetch asks for newer hints.
	Plan(g *registry.Registry, wallNs int64) (commands []*logpb.Command, needsFetch bool)
}

// LeasePlanner is a [Planner] that needs the time, and the state of its copy's leases.
type LeasePlanner interface {
	Planner
	// Observe is called before the other methods. lapsing lists the copy's sessions whose leases have ended, or are about to.
	Observe(now core.Time, lapsing []core.SessionID)
}
