package registry

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
)

// plansV8 is the planPolicy of protocol 8 and earlier.
type plansV8 struct{ *Registry }

func (g plansV8) nextStep(plan []*logpb.Transfer, n int, wallNs int64) (moves []*logpb.Transfer) {
	taken := election.Loads{}
	for _, m := range plan {
		s, sc := g.m.Sessions[core.SessionID(m.ToSession)], g.m.Scopes[m.Scope]
		all := taken[election.LoadKey{Session: s}]
		like := all
		if g.m.AdmitsByReports(s, sc) {
			like = taken[election.LoadKey{Session: s, Set: sc.Set}]
		}
		if len(moves) < n && like < g.m.Admit(s, sc, wallNs).More && all < g.m.MayPrepare(s, sc) && !g.m.AwaitsOwnShards(s, sc, wallNs) {
			moves = append(moves, m)
			taken.Add(s, sc, 1)
		}
	}
	return moves
}

// planLimit returns how many shards like sc one plan may give a reporting session. A healthy worker is planned its whole
// share, and takes it in steps. A share that waited for a broken one would leave the others uneven.
func (g plansV8) planLimit(f planFilter, s *session, sc *scope) int {
	if election.IsRetryingV8(s) || election.PausedV8(s, f.wallNs) || g.m.IsStalled(s, sc, f.wallNs) {
		return g.m.Admit(s, sc, f.wallNs).More
	}
	return core.MaxLeads
}

func (g plansV8) heldBack(s *session, sc *scope, wallNs int64) Obstacle {
	switch a := g.m.Admit(s, sc, wallNs); {
	case a.More > 0 || !g.m.AdmitsByReports(s, sc):
		return ""
	case a.Why == election.ObstacleOpening && g.m.IsStalled(s, sc, wallNs):
		return ObstacleStalled
	default:
		return Obstacle(a.Why)
	}
}

// rescue plans moves of the shards that stalled workers have beyond their first steps, and returns the other scopes. A worker
// gets those in a cold start, before it is found to hang, or while no healthy one has room.
func (g plansV8) rescue(f *election.Forecast, scopes []*scope, filter planFilter, move func(moveOption)) []*scope {
	ballot := f.NewBallot()
	return slices.DeleteFunc(scopes, func(sc *scope) bool {
		late := sc.OpeningFor(f.WallNs) - core.SlowOpening
		if late < 0 || !g.m.IsPooled(sc) {
			return false
		}
		if !g.m.Hangs(sc.LeaderSession, sc, f.WallNs) || g.m.ShareOf(sc.LeaderSession, sc).Opening+f.Loads[election.LoadKey{Session: sc.LeaderSession, Set: sc.Set}] <= election.FirstMoves {
			return false
		}
		successor := ballot.Best(sc, filter.excluded(sc).Or(func(s *session) bool {
			return g.m.ShareOf(s, sc).Open() == 0 || s.SlowestOpenNs == 0 || time.Duration(s.SlowestOpenNs) > late/election.MuchSlower ||
				g.m.IsStalled(s, sc, f.WallNs)
		}))
		if successor.MayReplaceLeader() {
			f.Loads.Add(sc.LeaderSession, sc, -1)
			move(moveOption{scope: sc, successor: successor})
		}
		return successor.MayReplaceLeader()
	})
}

func (plansV8) overloads(planFilter, *session, *scope) bool { return false }

func (plansV8) stillUseful(moves []*logpb.Transfer, _ int64) []*logpb.Transfer { return moves }
