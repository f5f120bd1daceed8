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
		if !sc.rests(s) && g.resting < core.MaxRests {
			rests := append(g.stillRest(sc), s.Id)
			slices.Sort(rests)
			g.setRests(sc, rests)
		}
		if sc.Ask.GetPreparing() == s.Id {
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
		if s := g.sessions[core.SessionID(id)]; s != nil {
			s.resting += each
		}
	}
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
		g.setRests(sc, slices.DeleteFunc(slices.Clone(sc.Rests), func(id uint64) bool { return id == s.Id }))
		if sc.leader == nil {
			g.open = append(g.open, sc)
		}
	}
}
