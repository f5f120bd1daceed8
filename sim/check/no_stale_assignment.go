package check

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// NoStaleAssignment checks that an assignment changes only while its coordinator leads its scope under the fencing token
// of the call, and that the record names that coordinator. It reads only the calls and the audit trail.
type NoStaleAssignment struct {
	report Report
	calls  map[string]*logpb.Assign // by correlation id
}

// NewNoStaleAssignment returns a checker that knows no calls.
func NewNoStaleAssignment(report Report) *NoStaleAssignment {
	return &NoStaleAssignment{report: report, calls: map[string]*logpb.Assign{}}
}

// Sent notes a command that a client has sent.
func (c *NoStaleAssignment) Sent(command *logpb.Command) {
	if call := command.GetAssign(); call != nil {
		c.calls[command.CorrelationId] = call
	}
}

// Record checks the newest record of an audit trail.
func (c *NoStaleAssignment) Record(at int64, trail []*core.Record) {
	r := trail[len(trail)-1]
	if core.EventKind(r.Kind) != core.EventAssigned {
		return
	}
	fail := func(format string, args ...any) {
		c.report.scope(NoStaleAssignmentProperty, at, r.Scope, format, args...)
	}
	call := c.calls[r.CorrelationId]
	by := call.GetCoordinator()
	if by == nil {
		if call == nil || r.Reason != core.ReasonUnassigned {
			fail("the assignment of %s changed at revision %d, and no coordinator asked for that", r.Scope, r.Revision)
		}
		return
	}
	leader, named := leaderAtEnd(trail, by.Scope), core.DetailsOf(r)
	switch {
	case leader == nil || leader.Fence != by.Fence || by.MemberId != "" && by.MemberId != leader.MemberId:
		fail("%q assigned %s under fence %d of %s at revision %d, when %q led that under fence %d",
			by.MemberId, r.Scope, by.Fence, by.Scope, r.Revision, leader.GetMemberId(), leader.GetFence())
	case named.Coordinator != leader.MemberId || named.CoordinatorScope != by.Scope || named.CoordinatorFence != by.Fence:
		fail("%s assigned %s under fence %d of %s, but the record says %q", leader.MemberId, r.Scope, by.Fence, by.Scope, r.Subject)
	}
}

// leaderAtEnd returns the election of the leader that a scope has at the end of an audit trail, or nil if it has none.
func leaderAtEnd(trail []*core.Record, scope string) *core.Record {
	for _, r := range slices.Backward(trail) {
		switch kind := core.EventKind(r.Kind); {
		case r.Scope != scope:
		case kind == core.EventElected:
			return r
		case kind.EndsLeadership():
			return nil
		}
	}
	return nil
}
