package registry

import (
	"cmp"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// AssignmentStatus describes the assignment of one scope.
type AssignmentStatus struct {
	Scope    string
	Assigned *logpb.Assigned // not to be modified
	Led      bool
	Leader   core.Token // only if Led
	Unmet    Obstacle   // why the assignee does not lead the scope; empty if it does
	// RetryWall is when the obstacle ends by the registrar's wall clock, in Unix nanoseconds. It is 0 unless the obstacle ends
	// by the passing of time.
	RetryWall int64
}

// AssignmentQuery selects assignments. The zero value selects all.
type AssignmentQuery struct {
	Pattern string // see [core.CheckScopePattern]
	After   string // only scopes with a higher id
	Limit   int
	Unmet   bool // only assignments that are not met
}

// UnmetAssignments counts the assigned scopes that their assignees do not lead.
func (g *Registry) UnmetAssignments() int { return len(g.unmet) }

// Assignment describes the assignment of a scope at wallNs, a time in Unix nanoseconds. ok is false if there is none.
func (g *Registry) Assignment(scope string, wallNs int64) (status AssignmentStatus, ok bool) {
	sc := g.scopes[scope]
	if sc == nil || sc.Assigned == nil {
		return status, false
	}
	status = AssignmentStatus{Scope: scope, Assigned: sc.Assigned}
	status.Leader, status.Led = g.Token(scope)
	if g.unmet[scope] != nil {
		status.Unmet, status.RetryWall = g.whyUnmet(sc, wallNs)
	}
	return status, true
}

// Assignments describes the selected assignments at wallNs, sorted by scope.
func (g *Registry) Assignments(q AssignmentQuery, wallNs int64) (found []AssignmentStatus) {
	ids := firstIDs{after: q.After, n: cmp.Or(min(max(q.Limit, 0), core.MaxScopes), core.MaxScopes)}
	for _, sc := range g.state.Scopes {
		if sc.Assigned == nil {
			continue
		}
		if id := sc.Spec.Id; (q.Pattern == "" || core.MatchScope(q.Pattern, id)) && (!q.Unmet || g.unmet[id] != nil) {
			ids.add(id)
		}
	}
	for _, id := range ids.sorted() {
		status, _ := g.Assignment(id, wallNs)
		found = append(found, status)
	}
	return found
}

func (g *Registry) whyUnmet(sc *scope, wallNs int64) (why Obstacle, retryWall int64) {
	if sc.cordoned {
		return ObstacleScopeCordoned, 0
	}
	if g.movesToAssignee(sc) {
		return ObstacleMoving, 0
	}
	f := forecast{g: g, wallNs: wallNs}
	best := f.bestAssignee(sc, func(s *session) bool { return s.Noted }).session
	if best == nil {
		return g.whyNoAssignee(sc), 0
	}
	switch kept := g.whyStays(sc, wallNs); {
	case kept == ObstacleHeld && sc.Hold.RebalanceAfter != pinned:
		return kept, int64(sc.Hold.RebalanceAfter) * int64(time.Second)
	case kept == ObstacleUnprepared:
		return kept, int64(sc.Hold.RetryAfter) * int64(time.Second)
	case kept != "":
		return kept, 0
	case sc.leader != nil && f.readyAssignee(sc) == nil && !settled(sc.Assigned, best, wallNs):
		return ObstacleSettling, max(sc.Assigned.LostNs, best.ResponsiveSinceNs) + int64(returnDelay(sc.Assigned))
	}
	if sc.leader != nil && f.readyAssignee(sc) == nil {
		switch g.policy().heldBack(best, sc, wallNs) {
		case ObstacleFailing: // coordinators of every release take this reason for a failure
			return ObstacleSettling, wallNs + int64(g.pauseLeft(best, wallNs))
		case ObstacleStalled:
			return ObstacleStalled, 0
		}
	}
	return ObstacleQueued, 0
}

// whyNoAssignee says why no session of the assignee can take the scope. It describes the newest one that campaigns for it.
func (g *Registry) whyNoAssignee(sc *scope) Obstacle {
	why := ObstacleAbsent
	for _, id := range g.members[sc.Assigned.MemberId] {
		s := g.sessions[id]
		if !sc.assignedTo(s) {
			continue
		}
		if _, campaigns := g.anyCandidacy(s, sc); campaigns {
			why = cmp.Or(g.obstacleOf(s, sc), ObstacleUnresponsive)
		} else if why == ObstacleAbsent {
			why = ObstacleNotCampaigning
		}
	}
	return why
}

// orphanedAfter is how long a coordinator's scope must be vacant before the coordinator counts as stopped.
const orphanedAfter = 10 * time.Second

// OrphanedAssignments finds up to n sets of shards that rebalancing cannot even out at wallNs, because a coordinator that has
// stopped has assigned too many of them to one process. It returns one such assignment for each set.
func (g *Registry) OrphanedAssignments(n int, wallNs int64) (found []AssignmentStatus) {
	var orphans []*scope
	for _, p := range g.state.Scopes {
		if p.Assigned == nil {
			continue
		}
		sc, by := g.scopes[p.Spec.Id], g.scopes[p.Assigned.Coordinator.GetScope()]
		if sc.isShard() && sc.assignedTo(sc.leader) && (by == nil || by.leader == nil && apart(wallNs, by.VacantSinceNs) >= orphanedAfter) {
			orphans = append(orphans, sc)
		}
	}
	ballot, failed, pinned, reported := g.forecast(wallNs).ballot(), g.newUnfit(wallNs), map[loadKey]uint64{}, map[string]bool{}
	for _, sc := range g.electionOrder(orphans) {
		key := loadKey{sc.leader, g.balancedSet(sc)}
		set, leader := sc.set, candidate{load: pinned[key], weight: sc.leader.weight()}
		if key.set != "" {
			leader.share = leader.load
		}
		if pinned[key]++; reported[set] || len(found) == n {
			continue
		}
		if taker := ballot.best(sc, failed.orLeader(sc)); taker.mayFollow() && taker.compareLoad(&leader) < 0 {
			status, _ := g.Assignment(sc.Spec.Id, wallNs)
			found, reported[set] = append(found, status), true
		}
	}
	return found
}
