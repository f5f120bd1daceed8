package registry

import (
	"slices"

	"github.com/omnirelay/leadership/core"
)

// NotableAssignments counts the unmet assignments that may need attention, and describes the first n of them at wallNs, a time in
// Unix nanoseconds. It does not explain the others, because that reads every session of the assignee's member.
// Assignments to processes that are gone or unresponsive come first, so that a long queue of moves does not hide them.
func (g *Registry) NotableAssignments(n int, wallNs int64) (first []AssignmentStatus, count int) {
	lost, others := firstIDs{n: n}, firstIDs{n: n}
	lists := map[[2]string]*firstIDs{} // by assignee
	core.SortedKeysWhere(g.unmet, func(sc *scope) bool {
		if g.unmetIsNormal(sc) {
			return false
		}
		assignee := [2]string{sc.Assigned.MemberId, sc.Assigned.Process}
		if lists[assignee] == nil {
			if lists[assignee] = &lost; g.assigneeResponds(sc) {
				lists[assignee] = &others
			}
		}
		count++
		lists[assignee].add(sc.Spec.Id)
		return false
	})
	ids := slices.Concat(lost.sorted(), others.sorted())
	for _, id := range slices.Sorted(slices.Values(ids[:min(len(ids), n)])) {
		status, _ := g.Assignment(id, wallNs)
		first = append(first, status)
	}
	return first, count
}

func (g *Registry) assigneeResponds(sc *scope) bool {
	return slices.ContainsFunc(g.members[sc.Assigned.MemberId], func(id core.SessionID) bool {
		return sc.assignedTo(g.sessions[id]) && !g.sessions[id].Noted
	})
}

// unmetIsNormal reports whether an unmet assignment needs no attention. The callers of a job exist only when it is due.
func (g *Registry) unmetIsNormal(sc *scope) bool {
	return sc.cordoned || g.movesToAssignee(sc) || g.Idle(sc.Spec.Id) || g.jobs.get(sc.Spec.Id) != nil && g.whyNoAssignee(sc) == ObstacleAbsent
}

func (g *Registry) movesToAssignee(sc *scope) bool {
	return sc.Ask.GetReason() == core.AskAssign && sc.assignedTo(g.sessions[core.SessionID(sc.Ask.ToSession)])
}
