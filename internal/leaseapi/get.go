package leaseapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

const (
	// maxExpiryWait is how long a read may wait for a Lease to expire. By default, controller-runtime gives a request
	// up after 5 s.
	maxExpiryWait = 4500 * time.Millisecond
	// maxCandidacyWait is how long a read may wait until its sender is recorded as a candidate.
	maxCandidacyWait = time.Second
)

// get reads one Lease. Shortly before a silent holder's lease ends, it makes a candidate wait for the end. That
// candidate can then take over at once, instead of at its next read.
func (s *Server) get(r *http.Request) (*Response, error) {
	namespace, name := r.PathValue("namespace"), r.PathValue("name")
	if _, err := s.reach(r.Context(), r.URL.Query().Get("resourceVersion")); err != nil {
		return nil, err
	}
	if r.Method == http.MethodGet {
		s.recordCandidate(r.Context(), scopeOf(namespace, name))
	}
	wait, cancel := context.WithTimeout(r.Context(), maxExpiryWait)
	defer cancel()
	for {
		changed := s.node.Changed()
		c, err := s.look(namespace, name)
		switch {
		case err != nil:
			return nil, err
		case c.lease == nil:
			return nil, notFound(name)
		case wait.Err() != nil || !c.expiring() || s.mayBeHolder(r, c):
			s.connections.update(r, c.scope, func(use *connectionUse) { use.read = c.state.Version })
			return ok(present(r, c.shown())), nil
		}
		select {
		case <-changed:
		case <-wait.Done():
		}
	}
}

// expiring reports whether the holder has been silent for so long that its lease is about to end. The registrar logs
// silence after 0.4 and 0.8 of a TTL, so every node says the same.
func (c *current) expiring() bool {
	return c.held() && c.session.Noted && c.session.NotedAge >= c.session.TTL*3/4
}

// mayBeHolder reports whether a read may be the first half of a late renewal, which must not be delayed. A connection
// that never renewed, and reads the same version a second time, belongs to a candidate.
func (s *Server) mayBeHolder(r *http.Request, c *current) bool {
	use := s.connections.get(r, c.scope)
	return c.state.Elector && access.CallerFrom(r.Context()).Member == c.state.Holder.MemberId && (use.fence == c.state.Fence || use.read != c.state.Version)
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
