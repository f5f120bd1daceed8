package registry

import (
	"math"
	"slices"

	"github.com/omnirelay/leadership/core"
)

// Obstacle says why a session cannot be elected for a scope, or why the scope does not move.
type Obstacle string

// The obstacles of a session.
const (
	ObstacleAbsent         Obstacle = "absent"          // the assignee has no live session
	ObstacleNotCampaigning Obstacle = "not-campaigning" // it does not campaign for the scope
	ObstacleCordoned       Obstacle = "cordoned"        // its member, its process or one of its labels is cordoned
	ObstacleIneligible     Obstacle = "ineligible"      // gossip reports its member as dead, left or unsupported
	ObstacleBackingOff     Obstacle = "backing-off"     // it gave the scope up, and is not ready again
	ObstacleFull           Obstacle = "full"            // it leads as many scopes as one session may
	ObstacleAtCapacity     Obstacle = "at-capacity"     // it has as many shards as its capacity allows
	ObstacleUnresponsive   Obstacle = "unresponsive"    // it is marked unresponsive
	ObstacleUnprepared     Obstacle = "unprepared"      // it, or every successor of the scope, has just failed to prepare
	ObstacleOpening        Obstacle = "opening"         // it must first open the shards that it has been given
	ObstacleStalled        Obstacle = "stalled"         // the same, and it has taken [core.SlowOpening] or more
	ObstacleFailing        Obstacle = "failing"         // it has failed at shards, or died with them, and waits for its next try
)

// The obstacles of a scope.
const (
	ObstacleMoving     Obstacle = "moving"      // the handover to the assignee is pending
	ObstacleForming    Obstacle = "forming"     // elections wait for the first members, or for old leases to expire
	ObstacleHandover   Obstacle = "handover"    // a handover is pending, or the leader's drain is going to ask for one
	ObstacleRunningJob Obstacle = "running-job" // a move would end the run of a job
	ObstacleHeld       Obstacle = "held"        // an operator has placed the scope
	ObstacleAssigned   Obstacle = "assigned"    // the scope has an assignment, so the rebalancer leaves it alone
	ObstacleSettling   Obstacle = "settling"    // the assignee has lost the scope, and has not been stable for long enough since
	ObstacleQueued     Obstacle = "queued"      // the move is about to start, or waits for room among the pending handovers

	ObstacleScopeCordoned Obstacle = "scope-cordoned" // an operator keeps the scope without a leader
	ObstacleLoading       Obstacle = "loading"        // the leader is opening the shard, and rebalancing lets it finish
)

// Explanation says how the election rule ranks the candidates of a scope now.
type Explanation struct {
	// Candidates lists the leader, then the sessions that can be elected from best to worst, then those that cannot.
	Candidates []Candidate
	// Stays is what keeps the rebalancer from moving the scope; empty if nothing does.
	Stays Obstacle
	// OpenFailed means that a worker has failed to open the shard, and none has opened it since.
	OpenFailed bool
}

// Candidate is a session that leads a scope or campaigns for it.
type Candidate struct {
	Session           core.SessionID
	MemberID, Process string
	Zone              string // its value of the label that the scope's placement uses
	Priority          int32
	Leads             int // scopes that it leads
	Leader            bool
	Obstacle          Obstacle // why it cannot be elected; empty if it can
	// Basis is the criterion that separates it from the leader. If there is no leader that campaigns, the best candidate takes
	// the leader's place. Basis is empty for that session itself, and if there is an obstacle.
	Basis core.Basis
	// Ahead means that it would beat the leader in an election now.
	Ahead bool
	// HeldBack is why its reports admit no further shard now. It is still elected if no other session is better off.
	HeldBack Obstacle
	// PrepareFailed means that its last preparation for a pooled shard failed or timed out.
	PrepareFailed bool
}

// Explain ranks the candidates of a scope at wallNs, a time in Unix nanoseconds. ok is false if the scope is not declared.
func (g *Registry) Explain(scope string, wallNs int64) (e Explanation, ok bool) {
	sc := g.scopes[scope]
	if sc == nil {
		return e, false
	}
	if e.Stays = g.whyStays(sc, wallNs); e.Stays == "" && g.reserved(sc) {
		e.Stays = ObstacleAssigned
	} else if e.Stays == "" && g.policy().keepsLoading(sc) && !g.isSurplus(sc) {
		e.Stays = ObstacleLoading
	}
	e.OpenFailed = sc.OpenFailed
	ranked, excluded := g.rankAll(sc, wallNs)
	reference := slices.IndexFunc(ranked, func(c candidate) bool { return c.session == sc.leader })
	for _, c := range ranked {
		described := describeCandidate(c, sc, g.obstacleOf(c.session, sc))
		if other := &ranked[max(reference, 0)]; other.session != c.session {
			described.Basis, described.Ahead = c.basisAgainst(other), c.better(other)
		}
		described.HeldBack = g.HeldBack(c.session.id(), scope, wallNs)
		e.Candidates = append(e.Candidates, described)
	}
	e.Candidates = append(e.Candidates, excluded...)
	if at := slices.IndexFunc(e.Candidates, func(c Candidate) bool { return c.Leader }); at > 0 {
		e.Candidates = slices.Concat(e.Candidates[at:at+1], e.Candidates[:at], e.Candidates[at+1:])
	}
	return e, true
}

// rankAll sorts the sessions that can be elected, and the leader if it campaigns. It describes the others.
func (g *Registry) rankAll(sc *scope, wallNs int64) (ranked []candidate, excluded []Candidate) {
	f := forecast{g: g, wallNs: wallNs}
	for _, p := range g.state.Sessions {
		s := g.sessions[core.SessionID(p.Id)]
		switch c, campaigns := g.anyCandidacy(s, sc); {
		case !campaigns && s == sc.leader:
			excluded = append(excluded, describeCandidate(candidate{session: s, merit: s.merit(0)}, sc, ObstacleNotCampaigning))
		case !campaigns:
		case s == sc.leader:
			f.weigh(&c, sc, 0) // it has the scope already
			ranked = append(ranked, f.rate(c, sc))
		case g.obstacleOf(s, sc) != "":
			excluded = append(excluded, describeCandidate(c, sc, g.obstacleOf(s, sc)))
		default:
			ranked = append(ranked, f.rate(c, sc))
		}
	}
	slices.SortFunc(ranked, func(a, b candidate) int { order, _ := b.compare(&a); return order })
	return ranked, excluded
}

func describeCandidate(c candidate, sc *scope, obstacle Obstacle) Candidate {
	s := c.session
	return Candidate{
		Session: s.id(), MemberID: s.MemberId, Process: s.name, Zone: sc.zoneOf(s), Priority: int32(int64(uint32(c.merit)) + math.MinInt32),
		Leads: len(s.leads), Leader: s == sc.leader, Obstacle: obstacle, PrepareFailed: s.FailedPrepares > 0,
	}
}

// anyCandidacy is like candidacy, but also covers barred sessions, which the slates leave out.
func (g *Registry) anyCandidacy(s *session, sc *scope) (c candidate, ok bool) {
	c, ok = g.candidacy(s, sc)
	if !s.barred {
		return c, ok
	}
	for _, st := range s.Stands {
		if hasAll(sc.Spec, traitsAsked(st.Selector)) {
			c.consider(st, sc)
			ok = true
		}
	}
	return c, ok
}

// obstacleOf says why a session that campaigns for a scope cannot be elected for it. It is empty if it can.
func (g *Registry) obstacleOf(s *session, sc *scope) Obstacle {
	switch {
	case s.barred && g.cordonedBy(s) != "":
		return ObstacleCordoned
	case s.barred:
		return ObstacleIneligible
	case s == sc.leader:
		return ""
	case sc.cordoned:
		return ObstacleScopeCordoned
	case sc.rests(s), sc.AwaitsRetry && !g.full(s, sc):
		return ObstacleBackingOff
	case g.exceedsCapacity(s, sc, 1):
		return ObstacleAtCapacity
	case g.full(s, sc):
		return ObstacleFull
	case sc.passesOver(s):
		return ObstacleUnprepared
	}
	return ""
}

// whyStays says why the registry starts no handover of a scope on its own. It is empty if it may.
func (g *Registry) whyStays(sc *scope, wallNs int64) Obstacle {
	if sc.Ask != nil {
		return ObstacleHandover
	}
	return g.keptInPlace(sc, wallNs)
}

// keptInPlace is whyStays without regard to a pending handover.
func (g *Registry) keptInPlace(sc *scope, wallNs int64) Obstacle {
	switch {
	case g.state.Forming:
		return ObstacleForming
	case sc.leader == nil:
		return ""
	case g.draining(sc.leader): // a drain tries the assignee first, but goes on to others if that cannot prepare
		return ObstacleHandover
	case running(g.jobs.get(sc.Spec.Id)):
		return ObstacleRunningJob
	case sc.placed(wallNs):
		return ObstacleHeld
	case sc.awaitsRetry(wallNs):
		return ObstacleUnprepared
	}
	return ""
}
