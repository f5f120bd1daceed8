package leaseapi

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/core/registry"
)

// The registrar allows for clock drift, so it expires a Lease slightly later than an elector expects. A write that comes
// in between waits for the expiry. A refusal would cost the elector a retry period, and some electors treat it as fatal.

// maxExpiryWait is how long a write may wait for a Lease to expire. By default, controller-runtime gives a request up
// after 5 s.
const maxExpiryWait = 4500 * time.Millisecond

// earlyError is the refusal of a write that may succeed once the Lease has expired.
type earlyError struct{ error }

func (e *earlyError) Unwrap() error { return e.error }

// expiring reports whether the holder has been silent for so long that its lease is about to end. The registrar logs
// silence after 0.4 and 0.8 of a TTL, so every node says the same.
func (c *current) expiring() bool {
	return c.held() && c.session.Noted && c.session.NotedAge >= c.session.TTL*3/4
}

// awaitExpiry reports whether a Lease was renewed or lost its holder before the deadline.
func (s *Server) awaitExpiry(ctx context.Context, scope string, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for ctx.Err() == nil {
		changed, c := s.node.Changed(), &current{scope: scope}
		if s.read(func(g *registry.Registry) { c.state = g.Lease(scope); c.readScope(g) }) != nil || !c.expiring() {
			return true // the next attempt reports the error
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return false
}
