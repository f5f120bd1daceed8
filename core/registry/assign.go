package registry

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A coordinator assigns scopes to members or processes. An assignment is a wish that the registry stores and pursues:
// the assignee ranks first in elections, and another leader is asked to hand over to it. It never keeps a scope vacant.

const (
	// assignedOverhead is more than a stored assignment takes beside its texts.
	assignedOverhead = 80
	// maxAssignAsk is more than the request for one handover takes, encoded.
	maxAssignAsk = 1 << 10
	// A scope returns to an assignee that lost it after firstReturn. The delay doubles with each loss, up to maxDoublings times.
	firstReturn  = time.Second
	maxDoublings = 8
	// provenAfter is how long an assignee must lead before its earlier losses are forgotten.
	provenAfter = 10 * time.Minute
)

func validateAssign(c *logpb.Assign) error {
	if n := len(c.Assignments); n == 0 || n > core.MaxAssignments {
		return core.Invalid("assignments", "%d in one command; want 1 to %d", n, core.MaxAssignments)
	}
	named := make(map[string]bool, len(c.Assignments))
	for _, a := range c.Assignments {
		if err := validateAssignment(a); err != nil {
			return err
		}
		if a.MemberId != "" && c.Coordinator == nil {
			return core.Invalid("coordinator", "missing; name the scope that you lead, and its fencing token")
		}
		if named[a.Scope] {
			return core.Invalid("assignments", "scope %q is named twice in one command", a.Scope)
		}
		named[a.Scope] = true
	}
	return cmp.Or(validateCoordinator(c.Coordinator), validateWithin(c.WithinNs))
}

func validateAssignment(a *logpb.Assignment) error {
	if isLeaseID(a.GetScope()) {
		return core.Invalid("assignments", "scope %q is a Kubernetes Lease, which cannot be assigned; transfer it instead", a.Scope)
	}
	return cmp.Or(core.ParseScopeID(a.GetScope()), validateProcess("memberId", a.GetMemberId(), "process", a.GetProcess()))
}

func validateCoordinator(c *logpb.Coordinator) error {
	switch {
	case c == nil:
		return nil
	case c.Fence == 0:
		return core.Invalid("fence", "must not be 0; use the fencing token under which you lead your scope")
	}
	return cmp.Or(core.ParseScopeID(c.Scope), validateProcess("coordinator.memberId", c.MemberId, "", ""))
}

// assign checks the whole command first, so that a refusal changes nothing.
func (g *Registry) assign(c *logpb.Assign, result *core.Result) *core.Error {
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
		g.redirect(change.scope)
	}
	result.Changed = uint32(len(changes))
	for _, a := range c.Assignments {
		if g.unmet[a.Scope] != nil {
			result.Unmet++
		}
	}
	return nil
}

// checkCoordinator refuses a caller that does not lead its scope under its fence. It returns the leadership with its member.
func (g *Registry) checkCoordinator(c *logpb.Coordinator, result *core.Result) (*logpb.Coordinator, *core.Error) {
	if c == nil {
		return nil, nil
	}
	sc := g.scopes[c.Scope]
	switch {
	case sc == nil || sc.leader == nil || sc.orphaned():
		result.Fence = g.state.NextFence
		return nil, core.Refuse(core.CodeStale, "scope %q has no leader, so fence %d is stale and nothing was assigned", c.Scope, c.Fence)
	case sc.Fence != c.Fence:
		result.Fence = sc.Fence
		return nil, core.Refuse(core.CodeStale,
			"scope %q is led under fence %d, not %d, so nothing was assigned", c.Scope, sc.Fence, c.Fence)
	case c.MemberId != "" && c.MemberId != sc.leader.MemberId:
		result.Fence = sc.Fence
		return nil, core.Refuse(core.CodeStale, "member %q does not lead scope %q, so nothing was assigned", c.MemberId, c.Scope)
	}
	return &logpb.Coordinator{Scope: c.Scope, Fence: c.Fence, MemberId: sc.leader.MemberId}, nil
}

// assignmentChange is the new assignment of a scope; nil clears it.
type assignmentChange struct {
	scope    *scope
	assigned *logpb.Assigned
}

// assignmentChanges returns what a command changes, or why it is refused.
func (g *Registry) assignmentChanges(c *logpb.Assign, by *logpb.Coordinator) (changes []assignmentChange, err *core.Error) {
	more := 0
	for _, a := range c.Assignments {
		sc := g.scopes[a.Scope]
		var next *logpb.Assigned
		switch {
		case a.MemberId == "":
		case sc == nil:
			return nil, core.Refuse(core.CodeNotFound,
				"scope %q is not declared, so nothing was assigned; declare it first or, if it is a job, run it once", a.Scope)
		case sc.retiring():
			return nil, core.Refuse(core.CodeRetiring, "scope %q is being retired, so nothing was assigned; leave it out", a.Scope)
		default:
			next = &logpb.Assigned{MemberId: a.MemberId, Process: a.Process, Coordinator: by, WithinNs: c.WithinNs, SinceNs: g.entry.WallNs}
		}
		if sc != nil && !sameAssignment(sc.Assigned, next) {
			changes = append(changes, assignmentChange{sc, next})
			more += assignedBytes(next) - assignedBytes(sc.Assigned)
		}
	}
	most := core.MaxScopeBytes
	if g.command.Quota != nil {
		most = memberScopeBytes
	}
	if more > 0 && g.scopeBytes+more > most {
		return nil, core.OverLimit("assignments",
			"all scopes and their assignments would exceed %d bytes; clear assignments, or retire scopes", most)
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

// assignedBytes is what an assignment counts towards MaxScopeBytes.
func assignedBytes(a *logpb.Assigned) int {
	if a == nil {
		return 0
	}
	return assignedOverhead + len(a.MemberId) + len(a.Process) + len(a.Coordinator.GetScope()) + len(a.Coordinator.GetMemberId())
}

// setAssigned stores and records a changed assignment. It is newer than the scope's holds, so it ends them.
func (g *Registry) setAssigned(sc *scope, a *logpb.Assigned, by *logpb.Coordinator) {
	g.edit(sc)
	reason, named := core.ReasonAssigned, a
	if a == nil {
		reason, named = core.ReasonUnassigned, sc.Assigned
	} else if sc.Hold != nil {
		sc.Hold = &logpb.Hold{ReelectBefore: sc.Hold.ReelectBefore}
	}
	g.scopeBytes += assignedBytes(a) - assignedBytes(sc.Assigned)
	sc.Assigned = a
	delete(g.unmet, sc.Spec.Id)
	g.trackUnmet(sc)
	g.demand.update(sc)
	g.keep(&core.Record{
		Kind: uint32(core.EventAssigned), Scope: sc.Spec.Id, ScopeKind: sc.Spec.Kind, Labels: sc.Spec.Labels, MemberId: named.MemberId,
		Reason: reason, Subject: withCoordinator(core.Details{Process: named.Process}, by).String(),
	})
}

// assignedTo reports whether a session would meet the scope's assignment.
func (s *scope) assignedTo(x *session) bool {
	a := s.Assigned
	return a != nil && x != nil && a.MemberId == x.MemberId && x.answersTo(a.Process)
}

// reserved reports whether an assignment keeps the rebalancer away from a scope.
func (g *Registry) reserved(sc *scope) bool {
	meets := func(id core.SessionID) bool { return sc.assignedTo(g.sessions[id]) }
	return sc.Assigned != nil && (!g.follows(absentAssigneesReserveNothing) || sc.assignedTo(sc.leader) || slices.ContainsFunc(g.members[sc.Assigned.MemberId], meets))
}

// trackUnmet updates the index of unmet assignments after the leader of a scope has changed.
func (g *Registry) trackUnmet(sc *scope) {
	switch {
	case sc.Assigned == nil:
	case sc.assignedTo(sc.leader):
		delete(g.unmet, sc.Spec.Id)
	default:
		g.unmet[sc.Spec.Id] = sc
	}
}

// redirect makes the handover of a scope follow its changed assignment. It leaves alone what an operator has asked for.
func (g *Registry) redirect(sc *scope) {
	reason := sc.Ask.GetReason()
	replaceable := reason == core.AskAssign || reason == core.AskRebalance && sc.Assigned != nil
	if sc.Ask != nil && !replaceable || g.askForAssignee(sc) {
		return
	}
	if sc.Ask != nil && !sc.Ask.Final && !g.leaderIsExiting(sc) {
		g.withdrawAsk(sc)
	}
}

func (g *Registry) followAssignments(c *logpb.FollowAssignments) {
	for _, id := range c.Scopes {
		if sc := g.unmet[id]; sc != nil && sc.Ask == nil {
			g.askForAssignee(sc)
		}
	}
}

// askForAssignee asks the leader of a scope to hand it over to the assignee, and reports whether that was possible.
func (g *Registry) askForAssignee(sc *scope) bool {
	if g.unmet[sc.Spec.Id] == nil || sc.Ask == nil && !g.roomToAssign() {
		return false
	}
	f := &forecast{g: g, wallNs: g.entry.WallNs}
	if a := sc.Assigned; a.Process == "" && len(g.members[a.MemberId]) > 1 {
		f = &g.heirsBallot().forecast // the member's processes share its scopes
	}
	to := f.readyAssignee(sc)
	if to == nil || !g.askLeader(sc, core.AskAssign, successor{to.MemberId, to.Id}, sc.Assigned.WithinNs) {
		return false
	}
	if sc.Ask.Preparing == 0 {
		g.plannedFor(sc, to)
	}
	return true
}

func (g *Registry) roomToAssign() bool { return g.askBytes+maxAssignAsk <= g.bulkAskBytes() }

// bestAssignee returns the best candidate among the sessions that would meet the assignment of a scope.
func (f *forecast) bestAssignee(sc *scope, except exclusion) (best candidate) {
	for _, id := range f.g.members[sc.Assigned.GetMemberId()] {
		s := f.g.sessions[id]
		if !sc.assignedTo(s) || except(s) {
			continue
		}
		if c, ok := f.g.candidateFor(s, sc); ok {
			f.weigh(&c, sc, 1)
			best = f.betterOf(best, c, sc)
		}
	}
	return best
}

// readyAssignee returns the session to which a scope with an unmet assignment may be handed over now, or nil.
func (f *forecast) readyAssignee(sc *scope) *session {
	if sc.leader == nil || sc.orphaned() || f.g.keptInPlace(sc, f.wallNs) != "" {
		return nil
	}
	return f.bestAssignee(sc, func(s *session) bool {
		return s.Noted || !settled(sc.Assigned, s, f.wallNs) || !f.g.takesAssigned(s, sc, f.wallNs)
	}).session
}

// preparesEnough reports whether an assigned scope must wait until a session has prepared for others. From protocol 9 on,
// package placement decides that for pooled shards.
func (g *Registry) preparesEnough(s *session, sc *scope) bool {
	return g.follows(boundedPrepares) && len(s.preparing) >= core.MaxAssignedPrepares && sc.Ask.GetPreparing() != s.Id
}

// settled reports whether a scope may return to a session of its assignee.
func settled(a *logpb.Assigned, s *session, wallNs int64) bool {
	return apart(wallNs, a.LostNs) >= returnDelay(a) && s.stableFor(returnDelay(a), wallNs)
}

func returnDelay(a *logpb.Assigned) time.Duration {
	if a.Losses == 0 {
		return 0
	}
	return firstReturn << min(a.Losses-1, maxDoublings)
}

// countLoss counts the end of a leadership against the assignee, unless it was asked to hand over. Call edit before.
func (g *Registry) countLoss(sc *scope, kind core.EventKind, reason string) {
	if !sc.assignedTo(sc.leader) || reason == core.ReasonMoved {
		return
	}
	now := g.entry.WallNs
	cancelled := reason == core.ReasonResigned && unixSeconds(now) < sc.Hold.GetReelectBefore()
	if kind == core.EventSteppedDown && (sc.Ask != nil || cancelled) {
		return
	}
	a := proto.CloneOf(sc.Assigned)
	if apart(now, sc.IssuedWallNs) >= provenAfter {
		a.Losses = 0
	}
	a.Losses, a.LostNs = min(a.Losses, maxDoublings)+1, now
	sc.Assigned = a
}

// PlanAssignmentsAt returns the handovers that unmet assignments need at wallNs, a time in Unix nanoseconds. The command
// FollowAssignments starts them. from and next are as in [Registry.PlanMoves].
func (g *Registry) PlanAssignmentsAt(from int, wallNs int64) (moves []*logpb.Transfer, next int) {
	if !g.roomToAssign() {
		return nil, 0
	}
	f := forecast{g: g, wallNs: wallNs}
	due, next := g.examine(from, planWindow, func(sc *scope) bool {
		return g.unmet[sc.Spec.Id] != nil && sc.Ask == nil && f.readyAssignee(sc) != nil
	})
	for _, sc := range due {
		moves = append(moves, &logpb.Transfer{Scope: sc.Spec.Id, Fence: sc.Fence, ToMember: sc.Assigned.MemberId, Reason: core.AskAssign})
	}
	return moves, next
}
