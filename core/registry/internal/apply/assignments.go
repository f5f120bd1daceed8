package apply

import (
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// A coordinator assigns scopes to members or processes. An assignment is a preference that the registry stores and pursues:
// the assignee ranks first in elections, and any other leader gets a handover request. It never keeps a scope vacant.

// assign checks the whole command first, so that a refusal changes nothing.
func (g *Machine) assign(c *logpb.Assign, result *core.Result) *core.Error {
	by, err := g.checkCoordinator(c.Coordinator, result)
	if err != nil {
		return err
	}
	changes, err := g.assignmentChanges(c, by)
	if err != nil {
		return err
	}
	for _, change := range changes {
		g.setAssigned(change.scope, change.assigned, by)
		g.redirectHandover(change.scope)
	}
	result.Changed = uint32(len(changes))
	for _, a := range c.Assignments {
		if g.Unmet[a.Scope] != nil {
			result.Unmet++
		}
	}
	return nil
}

// checkCoordinator refuses a caller that does not lead its scope under its fence. It returns the leadership with its member.
func (g *Machine) checkCoordinator(c *logpb.Coordinator, result *core.Result) (*logpb.Coordinator, *core.Error) {
	if c == nil {
		return nil, nil
	}
	sc := g.Scopes[c.Scope]
	switch {
	case sc == nil || sc.LeaderSession == nil || sc.Orphaned():
		result.Fence = g.State.NextFence
		return nil, core.Refuse(core.CodeStale, "scope %q has no leader, so fence %d is stale and nothing was assigned", c.Scope, c.Fence)
	case sc.Fence != c.Fence:
		result.Fence = sc.Fence
		return nil, core.Refuse(core.CodeStale,
			"scope %q is led under fence %d, not %d, so nothing was assigned", c.Scope, sc.Fence, c.Fence)
	case c.MemberId != "" && c.MemberId != sc.LeaderSession.MemberId:
		result.Fence = sc.Fence
		return nil, core.Refuse(core.CodeStale, "member %q does not lead scope %q, so nothing was assigned", c.MemberId, c.Scope)
	}
	return &logpb.Coordinator{Scope: c.Scope, Fence: c.Fence, MemberId: sc.LeaderSession.MemberId}, nil
}

// assignmentChange is the new assignment of a scope; nil clears it.
type assignmentChange struct {
	scope    *scope
	assigned *logpb.Assigned
}

// assignmentChanges returns what a command changes, or why it is refused.
func (g *Machine) assignmentChanges(c *logpb.Assign, by *logpb.Coordinator) (changes []assignmentChange, err *core.Error) {
	more := 0
	for _, a := range c.Assignments {
		sc := g.Scopes[a.Scope]
		var next *logpb.Assigned
		switch {
		case a.MemberId == "":
		case sc == nil:
			return nil, core.Refuse(core.CodeNotFound,
				"scope %q is not declared, so nothing was assigned; declare it first or, if it is a job, run it once", a.Scope)
		case sc.Retiring():
			return nil, core.Refuse(core.CodeRetiring, "scope %q is being retired, so nothing was assigned; leave it out", a.Scope)
		default:
			next = &logpb.Assigned{MemberId: a.MemberId, Process: a.Process, Coordinator: by, WithinNs: c.WithinNs, SinceNs: g.Entry.WallNs}
		}
		if sc != nil && !sameAssignment(sc.Assigned, next) {
			changes = append(changes, assignmentChange{sc, next})
			more += tables.AssignedBytes(next) - tables.AssignedBytes(sc.Assigned)
		}
	}
	limit := core.MaxScopeBytes
	if g.Command.Quota != nil {
		limit = tables.MemberScopeBytes
	}
	if more > 0 && g.ScopeBytes+more > limit {
		return nil, core.OverLimit("assignments",
			"all scopes and their assignments would exceed %d bytes; clear assignments, or retire scopes", limit)
	}
	return changes, nil
}

func sameAssignment(a, b *logpb.Assigned) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.MemberId == b.MemberId && a.Process == b.Process &&
		(a.WithinNs == nil) == (b.WithinNs == nil) && a.GetWithinNs() == b.GetWithinNs()
}

// setAssigned stores and records a changed assignment. It is newer than the scope's holds, so it ends them.
func (g *Machine) setAssigned(sc *scope, a *logpb.Assigned, by *logpb.Coordinator) {
	g.EditScope(sc)
	reason, named := core.ReasonAssigned, a
	if a == nil {
		reason, named = core.ReasonUnassigned, sc.Assigned
	} else if sc.Hold != nil {
		sc.Hold = &logpb.Hold{ReelectBefore: sc.Hold.ReelectBefore}
	}
	g.ScopeBytes += tables.AssignedBytes(a) - tables.AssignedBytes(sc.Assigned)
	sc.Assigned = a
	delete(g.Unmet, sc.Spec.Id)
	g.TrackUnmet(sc)
	g.Demand.Update(sc)
	g.appendRecord(&core.Record{
		Kind: uint32(core.EventAssigned), Scope: sc.Spec.Id, ScopeKind: sc.Spec.Kind, Labels: sc.Spec.Labels, MemberId: named.MemberId,
		Reason: reason, Subject: withCoordinator(core.Details{Process: named.Process}, by).String(),
	})
}

// redirectHandover makes the handover of a scope follow its changed assignment. It leaves an operator's request alone.
func (g *Machine) redirectHandover(sc *scope) {
	reason := sc.Ask.GetReason()
	replaceable := reason == core.AskAssign || reason == core.AskRebalance && sc.Assigned != nil
	if sc.Ask != nil && !replaceable || g.handOverToAssignee(sc) {
		return
	}
	if sc.Ask != nil && !sc.Ask.Final && !g.leaderIsExiting(sc) {
		g.withdrawHandover(sc)
	}
}

func (g *Machine) followAssignments(c *logpb.FollowAssignments) {
	for _, id := range c.Scopes {
		if sc := g.Unmet[id]; sc != nil && sc.Ask == nil {
			g.handOverToAssignee(sc)
		}
	}
}

// handOverToAssignee requests a handover of a scope to its assignee, and reports whether that was possible.
func (g *Machine) handOverToAssignee(sc *scope) bool {
	if g.Unmet[sc.Spec.Id] == nil || sc.Ask == nil && !g.RoomToAssign() {
		return false
	}
	f := new(g.NewForecast(g.Entry.WallNs))
	if a := sc.Assigned; a.Process == "" && len(g.SessionsByMember[a.MemberId]) > 1 {
		f = &g.successorBallot().Forecast // the member's processes share its scopes
	}
	to := f.ReadyAssignee(sc)
	if to == nil || !g.requestHandover(sc, core.AskAssign, election.Successor{Member: to.MemberId, Session: to.Id}, sc.Assigned.WithinNs) {
		return false
	}
	if sc.Ask.Preparing == 0 {
		g.countPlannedMove(sc, to)
	}
	return true
}

// countLoss counts the end of a leadership against the assignee, unless it resigned for a handover. Call EditScope first.
func (g *Machine) countLoss(sc *scope, kind core.EventKind, reason string) {
	if !sc.AssignedTo(sc.LeaderSession) || reason == core.ReasonMoved {
		return
	}
	now := g.Entry.WallNs
	cancelled := reason == core.ReasonResigned && tables.UnixSeconds(now) < sc.Hold.GetReelectBefore()
	if kind == core.EventSteppedDown && (sc.Ask != nil || cancelled) {
		return
	}
	a := proto.CloneOf(sc.Assigned)
	if tables.TimeBetween(now, sc.IssuedWallNs) >= tables.ProvenAfter {
		a.Losses = 0
	}
	a.Losses, a.LostNs = min(a.Losses, tables.MaxDoublings)+1, now
	sc.Assigned = a
}
