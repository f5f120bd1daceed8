package election

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// BestAssignee returns the best candidate among the sessions that would meet the assignment of a scope.
func (f *Forecast) BestAssignee(sc *scope, except Exclusion) (best Candidate) {
	for _, id := range f.g.Assignees(sc) {
		s := f.g.Sessions[id]
		if except(s) {
			continue
		}
		if c, ok := f.g.CandidateFor(s, sc); ok {
			f.SetLoad(&c, sc, 1)
			best = f.betterOf(best, c, sc)
		}
	}
	return best
}

// ReadyAssignee returns the session to which a scope with an unmet assignment may be handed over now, or nil.
func (f *Forecast) ReadyAssignee(sc *scope) *session {
	if sc.LeaderSession == nil || sc.Orphaned() || f.g.MoveObstacle(sc, f.WallNs) != "" {
		return nil
	}
	return f.BestAssignee(sc, func(s *session) bool {
		return s.Noted || !tables.MayReturnTo(sc.Assigned, s, f.WallNs) || !f.g.takesAssigned(s, sc, f.WallNs)
	}).Session
}

// atPrepareLimit reports whether an assigned scope must wait until a session has prepared for others. From protocol 9 on,
// package placement decides that for pooled shards.
func (g *Elector) atPrepareLimit(s *session, sc *scope) bool {
	return g.Follows(rule.BoundedPrepares) && len(s.Preparing) >= core.MaxAssignedPrepares && sc.Ask.GetPreparing() != s.Id
}
