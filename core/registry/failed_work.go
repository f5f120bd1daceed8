package registry

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A service that fails releases its scope in order, like one that was stopped. Its resignation therefore lists the fences under
// which work has failed. So does the close of a session, which may overtake that resignation.

func reportsFailure(c *logpb.Command) bool {
	return len(c.GetResign().GetFailed())+len(c.GetCloseSession().GetFailed()) > 0
}

// compatibleFailures returns c without its failures if some replica may not understand them.
func (g *Registry) compatibleFailures(c *logpb.Command) *logpb.Command {
	if g.follows(reportedFailures) || !reportsFailure(c) {
		return c
	}
	c = proto.CloneOf(c)
	if r := c.GetResign(); r != nil {
		r.Failed = nil
	} else {
		c.GetCloseSession().Failed = nil
	}
	return c
}

func validateFailed(fences []uint64) error {
	if len(fences) > core.MaxResigns {
		return core.Invalid("failed", "has %d entries, at most %d are allowed", len(fences), core.MaxResigns)
	}
	if slices.Contains(fences, 0) {
		return core.Invalid("failed", "must not contain 0; list the fencing tokens under which the work has failed")
	}
	return nil
}

// noteFailures keeps a command's failures apart from g.command, which a handover replaces with its requester's.
func (g *Registry) noteFailures(fences []uint64) { g.failed = fences }

// workFailed reports whether the current command ends the leadership of a service whose work has failed. The caller of a lock
// gets its own error, and a job has its result.
func (g *Registry) workFailed(sc *scope) bool {
	return slices.Contains(g.failed, sc.Fence) && !sc.Lock && g.jobs.get(sc.Spec.Id).GetLastRun().GetFence() != sc.Fence
}

// FailedAmong returns the fences of those leaderships that have ended with failed work, as far as the history reaches.
func (g *Registry) FailedAmong(ended []*logpb.Leadership) (fences []uint64) {
	asked := map[uint64]bool{}
	for _, l := range ended {
		asked[l.Fence] = true
	}
	for _, r := range g.history.Records() {
		if asked[r.Fence] && core.DetailsOf(r).WorkFailed {
			fences = append(fences, r.Fence)
			delete(asked, r.Fence)
		}
	}
	return fences
}
