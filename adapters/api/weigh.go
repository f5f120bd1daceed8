package api

import (
	"context"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// maxWeighed is how many pairs of a session and a scope may be looked at while the node
// waits: a few milliseconds' worth.
const maxWeighed = 1 << 16

// weigh calls f with the registry, for a question that looks at every session for every scope. With
// a thousand members that can take a second, in which the node would keep no leases: the registry is
// copied for it then, one at a time.
func (s *Server) weigh(ctx context.Context, f func(g *registry.Registry, st replica.Status)) error {
	var large bool
	err := s.read(func(g *registry.Registry, st replica.Status) {
		sessions, scopes, _ := g.Count()
		if large = sessions*scopes > s.maxWeighed; !large {
			f(g, st)
		}
	})
	if err != nil || !large {
		return err
	}
	select {
	case s.weighing <- struct{}{}:
	case <-ctx.Done():
		return outcome(ctx, ctx.Err())
	}
	defer func() { <-s.weighing }()
	var snapshot *logpb.State
	var status replica.Status
	err = s.read(func(g *registry.Registry, st replica.Status) { snapshot, status = g.Snapshot(), st })
	if err != nil {
		return err
	}
	g, err := registry.Restore(snapshot, 0)
	if err == nil {
		f(g, status)
	}
	return err
}
