package registry

import (
	"slices"

	"github.com/omnirelay/leadership/core"
)

// A session rests from a scope when its member could not lead it now: what the member did there
// still runs, or has just failed. Until it says that it is ready, it is not elected for the scope.

func (s *scope) rests(x *session) bool {
	_, rests := slices.BinarySearch(s.Rests, x.Id)
	return rests
}

// rest makes a session rest from scopes. Those that are not declared are skipped. If too many rest
// already, the session may be elected: its member then gives the scope up, and says again that it rests.
func (g *Registry) rest(s *session, scopes []string) {
	for _, id := range scopes {
		sc := g.scopes[id]
		if sc == nil {
			continue
		}
		if !sc.rests(s) && g.mayRest(s) {
			rests := append(g.stillRest(sc), s.Id)
			slices.Sort(rests)
			g.setRests(sc, rests)
		}
		switch {
		case sc.Ask.GetPreparing() != s.Id:
		case g.follows(backOffLeavesHandover): // it stays out of this handover even if it is ready again at once
			g.late(sc)
		default:
			g.unprepared(sc)
		}
	}
}

// stillRest lists the live sessions that rest from a scope.
func (g *Registry) stillRest(sc *scope) []uint64 {
	return slices.DeleteFunc(slices.Clone(sc.Rests), func(id uint64) bool { return g.sessions[core.SessionID(id)] == nil })
}

func (g *Registry) setRests(sc *scope, rests []uint64) {
	g.edit(sc)
	g.countRests(sc, -1)
	sc.Rests = rests
	g.countRests(sc, 1)
}

func (g *Registry) countRests(sc *scope, each int) {
	g.resting += each * len(sc.Rests)
	for _, id := range sc.Rests {
		switch s := g.sessions[core.SessionID(id)]; {
		case s == nil:
		case each > 0:
			s.resting[sc.Spec.Id] = sc
		default:
			delete(s.resting, sc.Spec.Id)
		}
	}
}

func (g *Registry) endRest(s *session, sc *scope) {
	g.setRests(sc, slices.DeleteFunc(slices.Clone(sc.Rests), func(id uint64) bool { return id == s.Id }))
}

// endRests removes the back-offs of a session that ends, so that they stop counting against the limit.
func (g *Registry) endRests(s *session) {
	for _, id := range core.SortedKeys(s.resting) {
		g.endRest(s, s.resting[id])
	}
}

// failing reports whether a session backs off from a scope that another session leads. A scope that
// nobody can lead says nothing about the session.
func (s *session) failing() (failing bool) {
	core.SortedKeysWhere(s.resting, func(sc *scope) bool {
		failing = failing || sc.leader != nil && sc.leader != s
		return false
	})
	return failing
}

// ready ends the rest of a session, and opens the scopes that are vacant. For others it may have
// prepared.
func (g *Registry) ready(s *session, scopes []string) {
	for _, id := range scopes {
		sc := g.scopes[id]
		if sc != nil && sc.Ask.GetPreparing() == s.Id {
			g.prepared(sc, s)
		}
		if sc == nil || !sc.rests(s) {
			continue
		}
		g.endRest(s, sc)
		if sc.leader == nil {
			g.open = append(g.open, sc)
		}
	}
}
