package client

import (
	"slices"
	"sync/atomic"

	"github.com/omnirelay/leadership/adapters/clock"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/internal/base/wallclock"
)

// holder holds one lease, in one session after another. A client has its own, and in direct mode one for each [jobSession].
type holder struct {
	clock     clock.Source
	member    *lease.Member // guarded by the client's mu
	seen      seenLease     // guarded by the client's mu
	lapsing   []Token       // see giveUp; guarded by the client's mu
	resigning []resignation // guarded by the client's mu
	// until is when the contexts of its leaderships end: the end of the lease less the margin.
	until atomic.Int64
	// transmit sends a message of the member. The client's mu is held.
	transmit func(core.Time, core.MemberMessage)
	wake     chan struct{} // holds a token when the member may have something to do
}

func (h *holder) lapsed() bool { return int64(h.clock.Now()) >= h.until.Load() }

func (h *holder) poke() { signal(h.wake) }

// holders yields the client's own holder and those of its jobs. mu is held.
func (c *Client) holders(yield func(*holder) bool) {
	more := yield(&c.holder)
	for i := 0; more && i < len(c.jobs.sessions); i++ {
		more = yield(&c.jobs.sessions[i].holder)
	}
}

// dated adds when a leadership ends unless the lease is renewed before. The client's mu is held.
func (h *holder) dated(t Token, now core.Time) Token {
	t.ExpiresAtWall = wallclock.Now(h.clock).Add(h.member.Until(now).Sub(now)).UnixNano()
	return t
}

// resignation is a wait for the registry to release a scope.
type resignation struct {
	scope     string
	confirmed chan struct{}
}

// released returns a channel that is closed when the registry has answered the resignation of a scope, and its result.
func (c *Client) released(h *holder, scope string) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	confirmed := make(chan struct{})
	h.resigning = append(h.resigning, resignation{scope, confirmed})
	h.confirmResignations()
	return confirmed
}

// confirmResignations ends the waits that are over. The client's mu is held.
func (h *holder) confirmResignations() {
	h.resigning = slices.DeleteFunc(h.resigning, func(r resignation) bool {
		over := !h.member.Resigning(r.scope) && !h.member.Reporting(r.scope)
		if over {
			close(r.confirmed)
		}
		return over
	})
}
