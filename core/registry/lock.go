package registry

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A candidacy can say that it wants its scope as a lock. The scope keeps that mark after its holder has died, so that monitoring
// can tell it from a service that is down.

func marksLock(c *logpb.Command) bool {
	return c.GetStand().GetLock() || slices.ContainsFunc(c.GetOpenSession().GetStands(), (*logpb.Stand).GetLock)
}

// compatibleLocks returns c without its marks if some replica may not understand them.
func (g *Registry) compatibleLocks(c *logpb.Command) *logpb.Command {
	if g.follows(markedLocks) || !marksLock(c) {
		return c
	}
	c = proto.CloneOf(c)
	if st := c.GetStand(); st != nil {
		st.Lock = false
	}
	for _, st := range c.GetOpenSession().GetStands() {
		st.Lock = false
	}
	return c
}

func validateLock(s *logpb.Stand) error {
	if s.GetLock() && s.Selector.GetId() == "" {
		return core.Invalid("asLock", "a lock is one scope; give the selector an id")
	}
	return nil
}

// wantsOnlyAsLock reports whether all of the session's candidacies that name a scope are marked.
func (s *session) wantsOnlyAsLock(sc *scope) bool {
	return !slices.ContainsFunc(s.Stands, func(st *logpb.Stand) bool { return !st.Lock && st.Selector.GetId() == sc.Spec.Id })
}
