package client

import (
	"slices"
	"sync/atomic"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/internal/system/clock"
	"github.com/omnirelay/leadership/internal/system/wallclock"
)

// holder holds one lease, in one session after another. A client has its own, and in direct mode one for each [jobSession].
type holder struct {
	clock     clock.Source
	member    *lease.Member // guarded by mu
	seen      seenLease     // guarded by mu
	lapsing   []Token       // see giveUp; guarded by mu
	resigning []resignation // guarded by mu
	// until is when the contexts of its leaderships end: the end of the lease less the margin.
	until atomic.Int64
	// transmit sends a message of the member. mu is held.
	transmit func(core.Time, core.MemberMessage)
	wake     chan struct{} // holds a token when the member may have something to do
}

func (h *holder) lapsed() bool { return int64(h.clock.Now()) >= h.until.Load() }

func (h *holder) poke() { signal(h.wake) }

// dated adds when a leadership ends unless the lease is renewed before. mu is held.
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
func (rn *runner) released(h *holder, scope string) <-chan struct{} {
	rn.mu.Lock()
	defer rn.mu.Unlock()
	confirmed := make(chan struct{})
	h.resigning = append(h.resigning, resignation{scope, confirmed})
	h.confirmResignations()
	return confirmed
}

// confirmResignations ends the waits that are over. mu is held.
func (h *holder) confirmResignations() {
	h.resigning = slices.DeleteFunc(h.resigning, func(r resignation) bool {
		over := !h.member.Resigning(r.scope) && !h.member.Reporting(r.scope)
		if over {
			close(r.confirmed)
		}
		return over
	})
}
