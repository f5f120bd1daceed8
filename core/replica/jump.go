package replica

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// An operator who knows that the log was set back requests a jump at stopped nodes (leaderd
// fence jump), and each replica starts with that request. As registrar it makes the jump
// before anything else: its term opens with it, so that nobody is elected, and no lease
// renewed, under numbers that may have been given before. Otherwise it sends the request to
// the registrar, like any other, until the log has it.

// requestJump takes the request that this replica starts with.
func (r *Replica) requestJump(c *logpb.Command) {
	if r.jump = c; r.owesJump() {
		r.requests.byID[c.RequestId] = &pendingRequest{command: c, retryAt: r.env.Now, giveUp: core.Never}
		r.requests.retryDue = r.env.Now
	}
}

// owesJump reports whether a jump was requested here that the log does not hold yet.
func (r *Replica) owesJump() bool {
	return r.jump != nil && !r.env.Registry.JumpedOver(r.jump.GetJumpFence().Above)
}

// holdBack keeps other commands out of the log until an operator's jump, or that of a new cluster, is made, and the registry is
// served. Callers that wait repeat their requests.
func (r *Replica) holdBack() {
	owed, origin := r.owesJump(), r.awaitsOrigin()
	if !owed && !origin && r.env.Registry.Served() {
		return
	}
	r.requests.queue = slices.DeleteFunc(r.requests.queue, func(c *logpb.Command) bool {
		if c.GetJumpFence() != nil || !owed && (bootstraps(c) || !origin && precedesRaise(c)) {
			return false
		}
		r.dropped([]*logpb.Command{c})
		return true
	})
}
