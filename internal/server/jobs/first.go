package jobs

import (
	"context"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/health"
)

// MayRecord refuses a registry's first job on a store that a crash would erase. Call it before anything that can create the
// history of a job. A registry that has jobs goes on, because stopping them would do more harm; its status reports the risk.
func (s *Server) MayRecord(ctx context.Context) error {
	if !s.firstAtRisk() {
		return nil
	}
	ctx, cancel := s.node.Bounded(ctx)
	defer cancel()
	// The refusal is final, so it must not rest on an old reading of the registry or the server.
	if err := s.node.Barrier(ctx); err != nil || !s.firstAtRisk() {
		return err
	}
	risk := health.VolatileStore()
	return core.Invalid("store", "the registry's first job is refused: %s; %s", risk.What, risk.Todo)
}

// AtRisk reports whether a registry has jobs whose histories a crash of the store would erase.
func (s *Server) AtRisk(jobs *registry.JobListing) bool { return jobs.Len() > 0 && s.volatile() }

func (s *Server) firstAtRisk() (is bool) {
	if s.volatile() {
		s.node.View(func(g *registry.Registry, _ replica.Status) { is = g.ListJobs().Len() == 0 })
	}
	return is
}

// volatile is false on a cluster, whose nodes refuse to use such a store at all.
func (s *Server) volatile() bool { return s.o.Direct != nil && s.o.Direct.Volatile() }
