package registry

import (
	"math"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file plans the elections of vacant scopes and explains how candidates are ranked. Package election chooses the
// winners.

// PlanElections lists the vacant scopes that have an eligible candidate. Each call examines a limited number of vacancies.
// Pass 0 as from in the first call, and then the returned next, which is 0 after the last vacancy.
func (g *Registry) PlanElections(from int) (scopes []string, next int) {
	scopes, next, _ = g.PlanElectionsAt(from, math.MaxInt64)
	return scopes, next
}

// PlanElectionsAt is like [Registry.PlanElections], but leaves out the shards that wait for more candidates or for a retry at
// wallNs, a time in Unix nanoseconds. waiting reports whether there are any.
func (g *Registry) PlanElectionsAt(from int, wallNs int64) (scopes []string, next int, waiting bool) {
	return g.planElections(from, wallNs, true)
}

// PlanUnpaced is like [Registry.PlanElectionsAt], but leaves the pooled shards to [Registry.PlanBatch].
func (g *Registry) PlanUnpaced(from int, wallNs int64) (scopes []string, next int, waiting bool) {
	return g.planElections(from, wallNs, false)
}

func (g *Registry) planElections(from int, wallNs int64, withPooled bool) (scopes []string, next int, waiting bool) {
	examined, ballot := 0, g.m.NewForecast(wallNs).NewBallot()
	for i := from; i < len(g.m.ScopeList); i++ {
		sc := g.m.ScopeList[i]
		if !sc.Orphaned() && (sc.LeaderSession != nil || g.m.State.Forming) || !withPooled && g.m.IsPooled(sc) {
			continue
		}
		if examined++; examined > planWindow {
			return scopes, i, waiting
		}
		ready, waits := g.electable(&ballot, sc)
		if waiting = waiting || waits; ready {
			scopes = append(scopes, sc.Spec.Id)
		}
	}
	return scopes, 0, waiting
}

// electable reports whether an Elect command would change a vacant scope or an orphan now, or else whether it will after some time.
func (g *Registry) electable(b *election.Ballot, sc *scope) (ready, waiting bool) {
	switch {
	case sc.Orphaned():
	case !g.m.HasEligibleCandidate(sc, election.Nobody), g.m.AwaitsResponse(sc):
		return false, false
	case g.m.WaitsForRetry(sc, b.WallNs), g.m.IsPooled(sc) && !g.m.LacksDeadline(sc, b.WallNs) && b.StaysVacant(sc, b.Choose(sc).Winner):
		return false, true
	}
	return true, false
}

// Obstacle says why a session cannot be elected for a scope, or why the scope does not move.
type Obstacle = election.Obstacle

// The obstacles of a session.
const (
	ObstacleAbsent         Obstacle = "absent"                    // the assignee has no live session
	ObstacleNotCampaigning Obstacle = "not-campaigning"           // it does not campaign for the scope
	ObstacleCordoned       Obstacle = "cordoned"                  // its member, its process or one of its labels is cordoned
	ObstacleIneligible     Obstacle = "ineligible"                // gossip reports its member as dead, left or unsupported
	ObstacleBackingOff     Obstacle = "backing-off"               // it released the scope, and is still backing off
	ObstacleFull           Obstacle = "full"                      // it leads as many scopes as one session may
	ObstacleAtCapacity     Obstacle = "at-capacity"               // it has as many shards as its capacity allows
	ObstacleUnresponsive   Obstacle = "unresponsive"              // it is marked unresponsive
	ObstacleUnprepared     Obstacle = election.ObstacleUnprepared // it, or every successor of the scope, has just failed to prepare
	ObstacleOpening        Obstacle = election.ObstacleOpening    // it must first open the shards that it has been given
	ObstacleStalled        Obstacle = "stalled"                   // like ObstacleOpening, but opening has taken [core.SlowOpening] or more
	ObstacleFailing        Obstacle = election.ObstacleFailing    // it has failed at shards, or died with them, and waits for its next try
)

// The obstacles of a scope.
const (
	ObstacleMoving     Obstacle = "moving"                    // the handover to the assignee is pending
	ObstacleForming    Obstacle = election.ObstacleForming    // elections wait for the first members, or for old leases to expire
	ObstacleHandover   Obstacle = election.ObstacleHandover   // a handover is pending, or the leader's drain is going to request one
	ObstacleRunningJob Obstacle = election.ObstacleRunningJob // a move would end the run of a job
	ObstacleHeld       Obstacle = election.ObstacleHeld       // an operator has placed the scope
	ObstacleAssigned   Obstacle = "assigned"                  // the scope has an assignment, so the rebalancer leaves it alone
	ObstacleSettling   Obstacle = "settling"                  // the assignee has lost the scope, and has not been stable for long enough since
	ObstacleQueued     Obstacle = election.ObstacleQueued     // the move is about to start, or waits for room among the pending handovers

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
	// CordonedBy is [SessionStatus.CordonedBy] if the obstacle is [ObstacleCordoned].
	CordonedBy string
}

// Explain ranks the candidates of a scope at wallNs, a time in Unix nanoseconds. ok is false if the scope is not declared.
func (g *Registry) Explain(scope string, wallNs int64) (e Explanation, ok bool) {
	rank, ok := g.Explainer(scope, wallNs)
	if ok {
		e = rank()
	}
	return e, ok
}

// Explainer is like [Registry.Explain], but leaves the sorting to rank, which may be called once, even after later entries.
func (g *Registry) Explainer(scope string, wallNs int64) (rank func() Explanation, ok bool) {
	sc := g.m.Scopes[scope]
	if sc == nil {
		return nil, false
	}
	var e Explanation
	if e.Stays = g.whyStays(sc, wallNs); e.Stays == "" && g.m.ReservedByAssignment(sc) {
		e.Stays = ObstacleAssigned
	} else if e.Stays == "" && g.m.Policy().KeepsLoading(sc) && !g.isSurplus(sc) {
		e.Stays = ObstacleLoading
	}
	e.OpenFailed = sc.OpenFailed
	rivals, excluded := g.rivalsFor(sc, wallNs)
	return func() Explanation {
		e.Candidates = leaderFirst(append(ranked(rivals), excluded...))
		return e
	}, true
}

// rival is a session that can be elected for a scope, or its leader. It does not refer to the registry.
type rival struct {
	rating    election.Candidate
	described Candidate
}

// ranked sorts rivals from best to worst, and compares each with the leader.
func ranked(rivals []*rival) (all []Candidate) {
	slices.SortFunc(rivals, func(a, b *rival) int { order, _ := b.rating.Compare(&a.rating); return order })
	reference := max(0, slices.IndexFunc(rivals, func(r *rival) bool { return r.described.Leader }))
	all = slices.Grow(all, len(rivals))
	for i, r := range rivals {
		if other := &rivals[reference].rating; i != reference {
			r.described.Basis, r.described.Ahead = r.rating.BasisAgainst(other), r.rating.Better(other)
		}
		all = append(all, r.described)
	}
	return all
}

func leaderFirst(all []Candidate) []Candidate {
	if at := slices.IndexFunc(all, func(c Candidate) bool { return c.Leader }); at > 0 {
		leader := all[at]
		return slices.Insert(slices.Delete(all, at, at+1), 0, leader)
	}
	return all
}

// rivalsFor rates the sessions that can be elected, and the leader if it campaigns. It describes the others.
func (g *Registry) rivalsFor(sc *scope, wallNs int64) (rivals []*rival, excluded []Candidate) {
	f := g.m.NewForecast(wallNs)
	for _, p := range g.m.State.Sessions {
		s := g.m.Sessions[core.SessionID(p.Id)]
		c, campaigns := g.anyCandidate(s, sc)
		leads := s == sc.LeaderSession
		if !campaigns {
			if leads {
				excluded = append(excluded, g.describeCandidate(election.Candidate{Session: s, Score: election.BaseScore(s, 0)}, sc, ObstacleNotCampaigning))
			}
			continue
		}
		obstacle := g.obstacleOf(s, sc)
		if leads {
			f.SetLoad(&c, sc, 0) // it has the scope already
		} else if obstacle != "" {
			excluded = append(excluded, g.describeCandidate(c, sc, obstacle))
			continue
		}
		r := &rival{f.WithZoneScore(c, sc), g.describeCandidate(c, sc, obstacle)}
		r.described.HeldBack, r.rating.Session = g.heldBack(s, sc, wallNs), &session{Session: p}
		rivals = append(rivals, r)
	}
	return rivals, excluded
}

func (g *Registry) describeCandidate(c election.Candidate, sc *scope, obstacle Obstacle) Candidate {
	s := c.Session
	described := Candidate{
		Session: s.ID(), MemberID: s.MemberId, Process: s.Name, Zone: sc.ZoneOf(s), Priority: int32(int64(uint32(c.Score)) + math.MinInt32),
		Leads: len(s.Leads), Leader: s == sc.LeaderSession, Obstacle: obstacle, PrepareFailed: s.FailedPrepares > 0,
	}
	if obstacle == ObstacleCordoned {
		described.CordonedBy = g.m.CordonedBy(s)
	}
	return described
}

// anyCandidate is like CampaigningCandidate, but also covers barred sessions, which the candidacy lists leave out.
func (g *Registry) anyCandidate(s *session, sc *scope) (c election.Candidate, ok bool) {
	c, ok = g.m.CampaigningCandidate(s, sc)
	if !s.Barred {
		return c, ok
	}
	for _, st := range s.Stands {
		if tables.HasTraits(sc.Spec, tables.SelectorTraits(st.Selector)) {
			c.Consider(st, sc)
			ok = true
		}
	}
	return c, ok
}

// obstacleOf says why a session that campaigns for a scope cannot be elected for it. It is empty if it can.
func (g *Registry) obstacleOf(s *session, sc *scope) Obstacle {
	switch {
	case s.Barred && g.m.CordonedBy(s) != "":
		return ObstacleCordoned
	case s.Barred:
		return ObstacleIneligible
	case s == sc.LeaderSession:
		return ""
	case sc.Cordoned:
		return ObstacleScopeCordoned
	case sc.IsBackingOff(s), sc.AwaitsRetry && !g.m.IsFull(s, sc):
		return ObstacleBackingOff
	case g.m.ExceedsCapacity(s, sc, 1):
		return ObstacleAtCapacity
	case g.m.IsFull(s, sc):
		return ObstacleFull
	case sc.PassesOver(s):
		return ObstacleUnprepared
	}
	return ""
}

// whyStays says why the registry starts no handover of a scope on its own. It is empty if it may.
func (g *Registry) whyStays(sc *scope, wallNs int64) Obstacle {
	if sc.Ask != nil {
		return ObstacleHandover
	}
	return g.m.MoveObstacle(sc, wallNs)
}

// Prospect says how the election rule would treat a session that has not been opened.
type Prospect struct {
	// CordonedBy is [SessionStatus.CordonedBy].
	CordonedBy    string
	ScopeCordoned bool
	// Selected is false if the scope lacks the kind or a label that the candidacy names, or cannot be declared with them.
	Selected bool
	// Rank orders candidates by assignment, preferred member, zone and priority. The highest is elected. It is 0 if none of
	// these is set.
	Rank int64
}

// Prospect rates the session that o would open, with a candidacy for one scope. That scope need not be declared.
func (g *Registry) Prospect(o *logpb.OpenSession, st *logpb.Stand) Prospect {
	s := tables.NewSession(&logpb.Session{Id: g.m.State.NextSession, MemberId: o.MemberId, Process: o.Process, Labels: o.Labels})
	p := Prospect{CordonedBy: g.m.CordonedBy(s), Selected: len(g.m.UndeclaredScopes(st)) > 0, Rank: int64(st.Priority)}
	p.ScopeCordoned = g.ScopeCordon(st.Selector.GetId()) != nil // also if it is not declared
	if sc := g.m.Scopes[st.Selector.GetId()]; sc != nil {
		f := g.m.NewForecast(0)
		score := f.WithZoneScore(election.Candidate{Session: s, Score: election.ScoreOf(s, st.Priority, sc)}, sc).Score &^ election.ScoreStable
		p.Rank = int64(score&election.ScorePreferenceMask) - int64(election.BaseScore(s, 0)&election.ScorePreferenceMask)
		p.Selected = tables.HasTraits(sc.Spec, tables.SelectorTraits(st.Selector))
	}
	return p
}
