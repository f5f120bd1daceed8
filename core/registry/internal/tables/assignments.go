package tables

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

const (
	// assignedOverhead is an upper bound for the size of a stored assignment without its strings.
	assignedOverhead = 80
	// maxAssignHandoverBytes is an upper bound for the encoded size of one handover request.
	maxAssignHandoverBytes = 1 << 10
	// A scope returns to an assignee that lost it after firstReturn. The delay doubles with each loss, up to MaxDoublings times.
	firstReturn  = time.Second
	MaxDoublings = 8
	// ProvenAfter is how long an assignee must lead before its earlier losses are forgotten.
	ProvenAfter = 10 * time.Minute
)

// AssignedBytes is what an assignment counts towards MaxScopeBytes.
func AssignedBytes(a *logpb.Assigned) int {
	if a == nil {
		return 0
	}
	return assignedOverhead + len(a.MemberId) + len(a.Process) + len(a.Coordinator.GetScope()) + len(a.Coordinator.GetMemberId())
}

// AssignedTo reports whether a session would meet the scope's assignment.
func (s *Scope) AssignedTo(x *Session) bool {
	a := s.Assigned
	return a != nil && x != nil && a.MemberId == x.MemberId && x.matchesProcess(a.Process)
}

// Assignees lists the live sessions that would meet the assignment of a scope, oldest first. It does not read the other processes of
// their member. The list must not be modified.
func (g *Tables) Assignees(sc *Scope) (found []core.SessionID) {
	member, process := sc.Assigned.GetMemberId(), sc.Assigned.GetProcess()
	if process == "" {
		return g.SessionsByMember[member]
	}
	key := ownerKey(&logpb.Session{MemberId: member, Process: process})
	if key == 0 { // SessionsByOwner omits it
		return Without(g.SessionsByMember[member], func(id core.SessionID) bool { return !sc.AssignedTo(g.Sessions[id]) })
	}
	for _, s := range g.SessionsByOwner[key] {
		if sc.AssignedTo(s) {
			found = append(found, s.ID())
		}
	}
	// The name of a process that gave none ends in the id of its session.
	id, _ := strconv.ParseUint(process[strings.LastIndexByte(process, '-')+1:], 10, 64)
	if s := g.Sessions[core.SessionID(id)]; sc.AssignedTo(s) && s.Process == "" {
		found = append(found, s.ID())
		slices.Sort(found)
	}
	return found
}

// ReservedByAssignment reports whether an assignment keeps the rebalancer away from a scope.
func (g *Tables) ReservedByAssignment(sc *Scope) bool {
	return sc.Assigned != nil && (!g.Follows(rule.AbsentAssigneesReserveNothing) || sc.AssignedTo(sc.LeaderSession) || len(g.Assignees(sc)) > 0)
}

// TrackUnmet updates the index of unmet assignments after the leader of a scope has changed.
func (g *Tables) TrackUnmet(sc *Scope) {
	switch {
	case sc.Assigned == nil:
	case sc.AssignedTo(sc.LeaderSession):
		delete(g.Unmet, sc.Spec.Id)
	default:
		g.Unmet[sc.Spec.Id] = sc
	}
}

// RoomToAssign reports whether the pending handovers leave room for one that an assignment starts.
func (g *Tables) RoomToAssign() bool {
	return g.HandoverBytes+maxAssignHandoverBytes <= g.BulkHandoverBytes()
}

// MayReturnTo reports whether a scope may return to a session of its assignee.
func MayReturnTo(a *logpb.Assigned, s *Session, wallNs int64) bool {
	return TimeBetween(wallNs, a.LostNs) >= ReturnDelay(a) && s.StableFor(ReturnDelay(a), wallNs)
}

// ReturnDelay is how long a scope waits before it returns to an assignee that has lost it.
func ReturnDelay(a *logpb.Assigned) time.Duration {
	if a.Losses == 0 {
		return 0
	}
	return firstReturn << min(a.Losses-1, MaxDoublings)
}
