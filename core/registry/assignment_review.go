package registry

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// orphanedAfter is how long a coordinator's scope must be vacant before the coordinator counts as stopped.
const orphanedAfter = 10 * time.Second

// AssignmentReview finds the assignments that need attention. It examines one scope at a time, so entries can be applied in between.
type AssignmentReview struct {
	// Scopes lists the scopes that [AssignmentReview.Examiner] must see, in this order.
	Scopes []string
	// Orphaned has one assignment for each set of shards that rebalancing cannot even out, because a coordinator that has
	// stopped has assigned too many of them to one process.
	Orphaned []AssignmentStatus
	// Unmet counts the unmet assignments that may need attention.
	Unmet int

	n      int
	wallNs int64

	stopped  map[string]bool // by the coordinator's scope
	pinned   map[pin]uint64
	reported map[string]bool // by set

	lost, others tables.FirstIDs
	lists        map[Holder]*tables.FirstIDs // one of the two, by assignee
}

// pin identifies the shards of one set at one leader.
type pin struct {
	session uint64
	set     string
}

// ReviewAssignments begins a review that names at most n assignments of each kind.
func (c *Census) ReviewAssignments(n int) *AssignmentReview {
	r := &AssignmentReview{
		n: n, wallNs: c.diagnosis.wallNs, stopped: c.listing.stoppedCoordinators(c.diagnosis.wallNs), pinned: map[pin]uint64{}, reported: map[string]bool{},
		lost: tables.FirstIDs{N: n}, others: tables.FirstIDs{N: n}, lists: map[Holder]*tables.FirstIDs{},
	}
	for _, p := range c.listing.scopes {
		if p.Assigned != nil && (r.stopped[p.Assigned.Coordinator.GetScope()] || !c.listing.meetsAssignment(p)) {
			r.Scopes = append(r.Scopes, p.Spec.Id)
		}
	}
	slices.Sort(r.Scopes)
	return r
}

// stoppedCoordinators reports, for the scope of each coordinator that has made an assignment, whether it has stopped at wallNs.
func (l *Listing) stoppedCoordinators(wallNs int64) map[string]bool {
	stopped := map[string]bool{}
	for _, p := range l.scopes {
		if p.Assigned != nil {
			stopped[p.Assigned.Coordinator.GetScope()] = true
		}
	}
	if len(stopped) == 0 {
		return nil
	}
	for _, p := range l.scopes {
		if stopped[p.Spec.Id] {
			stopped[p.Spec.Id] = p.Leader == 0 && tables.TimeBetween(wallNs, p.VacantSinceNs) >= orphanedAfter
		}
	}
	return stopped
}

// meetsAssignment reports whether the assignee of a scope leads it.
func (l *Listing) meetsAssignment(p *logpb.Scope) bool {
	leader := l.leaderOf(p)
	return leader != nil && (&scope{Scope: p}).AssignedTo(&session{Session: leader, Name: core.ProcessName(leader.Process, core.SessionID(leader.Id))})
}

// Examiner returns a function that examines the next scope, and returns how many sessions it has read. The function is valid until
// the next entry is applied.
func (r *AssignmentReview) Examiner(g *Registry) func(scope string) (sessions int) {
	var search *successorSearch
	return func(id string) int {
		sc := g.m.Scopes[id]
		switch {
		case sc == nil || sc.Assigned == nil:
			return 0
		case !sc.AssignedTo(sc.LeaderSession):
			return r.countUnmet(g, sc)
		case !sc.IsShard() || !r.stopped[sc.Assigned.Coordinator.GetScope()] || r.reported[sc.Set] || len(r.Orphaned) == r.n:
			return 0
		case search == nil:
			search = &successorSearch{ballot: g.m.ForecastHandovers(r.wallNs).NewBallot(), filter: g.newExclusions(r.wallNs)}
		}
		return r.countPinned(g, sc, search)
	}
}

// successorSearch finds the sessions to which rebalancing would move scopes.
type successorSearch struct {
	ballot election.Ballot
	filter planFilter
}

// best also returns how many sessions it has read. That leaves out the first ranking, which every search needs.
func (s *successorSearch) best(sc *scope) (best election.Candidate, sessions int) {
	before, excluded := s.ballot.Examined+s.ballot.ZoneWork, s.filter.excluded(sc)
	best = s.ballot.Best(sc, func(x *session) bool { sessions++; return excluded(x) })
	if before > 0 {
		sessions += s.ballot.Examined + s.ballot.ZoneWork - before
	}
	return best, sessions
}

func (r *AssignmentReview) countPinned(g *Registry, sc *scope, search *successorSearch) (sessions int) {
	key := pin{sc.Leader, g.m.BalancedSet(sc)}
	leader := election.Candidate{Load: r.pinned[key], Weight: sc.LeaderSession.PositiveWeight()}
	if r.pinned[key]++; key.set != "" {
		leader.Share = leader.Load
	}
	successor, sessions := search.best(sc)
	if successor.MayReplaceLeader() && successor.CompareLoad(&leader) < 0 {
		status, _ := g.Assignment(sc.Spec.Id, r.wallNs)
		r.Orphaned, r.reported[sc.Set] = append(r.Orphaned, status), true
	}
	return sessions
}

func (r *AssignmentReview) countUnmet(g *Registry, sc *scope) (sessions int) {
	if g.unmetIsNormal(sc) {
		return 0
	}
	assignee := Holder{sc.Assigned.MemberId, sc.Assigned.Process}
	if r.lists[assignee] == nil {
		ids := g.m.Assignees(sc)
		if r.lists[assignee], sessions = &r.lost, len(ids); slices.ContainsFunc(ids, func(id core.SessionID) bool { return !g.m.Sessions[id].Noted }) {
			r.lists[assignee] = &r.others
		}
	}
	r.Unmet++
	r.lists[assignee].Add(sc.Spec.Id)
	return sessions
}

// unmetIsNormal reports whether an unmet assignment needs no attention. The callers of a job exist only when it is due.
func (g *Registry) unmetIsNormal(sc *scope) bool {
	return sc.Cordoned || g.movesToAssignee(sc) || g.Idle(sc.Spec.Id) || g.m.Jobs.Get(sc.Spec.Id) != nil && len(g.m.Assignees(sc)) == 0
}

// FirstUnmet returns the sorted scopes of some assignments that Unmet counts. It prefers those to processes that are gone or
// unresponsive, so that a long queue of moves does not hide them.
func (r *AssignmentReview) FirstUnmet() []string {
	ids := slices.Concat(r.lost.Sorted(), r.others.Sorted())
	return slices.Sorted(slices.Values(ids[:min(len(ids), r.n)]))
}

func (g *Registry) reviewAssignments(n int, wallNs int64) *AssignmentReview {
	r := g.Census(wallNs).ReviewAssignments(n)
	examine := r.Examiner(g)
	for _, id := range r.Scopes {
		examine(id)
	}
	return r
}

// OrphanedAssignments returns [AssignmentReview.Orphaned] for up to n sets at wallNs, a time in Unix nanoseconds.
func (g *Registry) OrphanedAssignments(n int, wallNs int64) []AssignmentStatus {
	return g.reviewAssignments(n, wallNs).Orphaned
}

// NotableAssignments describes the n scopes of [AssignmentReview.FirstUnmet] at wallNs, a time in Unix nanoseconds, and returns
// [AssignmentReview.Unmet].
func (g *Registry) NotableAssignments(n int, wallNs int64) (first []AssignmentStatus, count int) {
	r := g.reviewAssignments(n, wallNs)
	for _, id := range r.FirstUnmet() {
		status, _ := g.Assignment(id, wallNs)
		first = append(first, status)
	}
	return first, r.Unmet
}
