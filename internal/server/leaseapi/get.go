package leaseapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/auth/access"
)

// maxCandidacyWait is how long a read may wait until its sender is recorded as a candidate.
const maxCandidacyWait = time.Second

// get reads one Lease.
func (s *Server) get(r *http.Request) (*Response, error) {
	namespace, name := r.PathValue("namespace"), r.PathValue("name")
	if _, err := s.reach(r.Context(), r.URL.Query().Get("resourceVersion")); err != nil {
		return nil, err
	}
	if r.Method == http.MethodGet {
		s.recordCandidate(r.Context(), scopeOf(namespace, name))
	}
	c, err := s.look(namespace, name)
	switch {
	case err != nil:
		return nil, err
	case c.lease == nil:
		return nil, notFound(name)
	}
	return ok(present(r, c.shown())), nil
}

// recordCandidate tells the registry that the caller waits for a Lease that another member's elector holds, so that
// transfers and drains know where the Lease can go. A failure is ignored, because the next read tries again.
func (s *Server) recordCandidate(ctx context.Context, scope string) {
	caller, c := access.CallerFrom(ctx), &current{scope: scope}
	if caller.Member == "" || s.read(func(g *registry.Registry) { c.state = g.Lease(scope); c.readScope(g) }) != nil {
		return
	}
	fresh := slices.DeleteFunc(slices.Clone(c.state.GetCandidates()), func(known *logpb.Lease_Candidate) bool {
		return time.Since(time.Unix(0, known.SeenWallNs)).Abs() > registry.LeaseCandidacy/2
	})
	listed := slices.ContainsFunc(fresh, func(known *logpb.Lease_Candidate) bool { return known.MemberId == caller.Member })
	if !c.state.GetElector() || caller.Member == c.state.Holder.MemberId || listed || len(fresh) >= registry.MaxLeaseCandidates || caller.MayStand(c.selector(), 0) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxCandidacyWait)
	defer cancel()
	_, _ = s.node.WriteLease(ctx, &logpb.WriteLease{Action: logpb.WriteLease_ACTION_WAIT, Scope: scope, MemberId: caller.Member})
}
