package election

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file decides whether a led scope can move, and forecasts the loads after the pending handovers.

// Successor is the target of a handover.
type Successor struct {
	Member  string // empty: chosen by the election rule
	Session uint64 // which of its sessions; 0: the best
}

// SuccessorIn returns the successor that a handover request names.
func SuccessorIn(a *logpb.Ask) Successor { return Successor{a.ToMember, a.ToSession} }

// NamedSuccessor returns the session of a successor or, if that cannot lead the scope or is marked unresponsive, the
// best session of its member. It returns nil if there is none.
func (g *Elector) NamedSuccessor(to Successor, sc *scope) *session {
	if s := g.Sessions[core.SessionID(to.Session)]; s != nil && s.MemberId == to.Member && !s.Noted {
		if _, may := g.CandidateFor(s, sc); may {
			return s
		}
	}
	skipped := g.Policy().skipped(sc, func(s *session) bool { return s.MemberId != to.Member })
	return g.BestOf(to.Member, sc, skipped).Session
}

// DropsSuccessor reports whether a scope that has been released holds an election instead of going to its handover's successor.
func (g *Elector) DropsSuccessor(s *session, sc *scope, handover *logpb.Ask) bool {
	switch {
	case handover.Named:
		return false
	case s.Id != handover.ToSession:
		return g.Policy().skipped(sc, Nobody)(s)
	}
	return g.Policy().dropsChosenSuccessor(s, sc, handover)
}

// ForecastHandovers returns a forecast that counts pending transfers as done.
func (g *Elector) ForecastHandovers(wallNs int64) Forecast {
	f := Forecast{g: g, WallNs: wallNs, Loads: Loads{}, zoneMoves: map[tables.FamilyZone]int{}}
	for _, name := range core.SortedKeysWhere(g.Handovers, func(sc *scope) bool { return sc.Ask.ToMember != "" || sc.Ask.Preparing != 0 }) {
		sc := g.Handovers[name]
		to := g.Sessions[core.SessionID(sc.Ask.Preparing)]
		if to == nil {
			to = g.NamedSuccessor(SuccessorIn(sc.Ask), sc)
		}
		if to != nil {
			f.Loads.Add(sc.LeaderSession, sc, -1)
			f.Loads.Add(to, sc, 1)
			f.CountZoneMove(sc, to)
		}
	}
	return f
}

// CanMove reports whether a responsive successor can lead the scope now.
func (g *Elector) CanMove(sc *scope) bool { return g.CanMoveExcept(sc, sc.CannotSucceed) }

// CanMoveExcept is like [Elector.CanMove], but except selects the sessions that cannot be successors.
func (g *Elector) CanMoveExcept(sc *scope, except Exclusion) bool {
	return g.WaitsForLease(sc, "") || !g.State.Forming && g.HasEligibleCandidate(sc, func(s *session) bool { return except(s) || s.Noted })
}

// Obstacle says why a scope does not move, or why a session takes no further shard.
type Obstacle string

// The obstacles that the protocol decides.
const (
	ObstacleForming    Obstacle = "forming"
	ObstacleHandover   Obstacle = "handover"
	ObstacleRunningJob Obstacle = "running-job"
	ObstacleHeld       Obstacle = "held"
	ObstacleUnprepared Obstacle = "unprepared"
	ObstacleQueued     Obstacle = "queued"
	ObstacleOpening    Obstacle = "opening"
	ObstacleFailing    Obstacle = "failing"
)

// MoveObstacle says why the registry starts no handover of a scope on its own, ignoring any pending one. It is empty if it may start one.
func (g *Elector) MoveObstacle(sc *scope, wallNs int64) Obstacle {
	switch {
	case g.State.Forming:
		return ObstacleForming
	case sc.LeaderSession == nil:
		return ""
	case g.IsDraining(sc.LeaderSession): // a drain tries the assignee first, but goes on to others if the assignee cannot prepare
		return ObstacleHandover
	case tables.IsRunning(g.Jobs.Get(sc.Spec.Id)):
		return ObstacleRunningJob
	case sc.PlacedByOperator(wallNs):
		return ObstacleHeld
	case sc.HeldForRetry(wallNs):
		return ObstacleUnprepared
	}
	return ""
}
