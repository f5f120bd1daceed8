package conform

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

var (
	errUnavailable  = &core.Error{Code: core.CodeUnavailable, Message: "the conformance suite made this request fail"}
	errSessionEnded = &core.Error{Code: core.CodeSessionEnded, Field: "session", Message: "the session has ended; open a new one"}
)

// keepalive is a keepalive that a node has received.
type keepalive struct {
	*controlpb.KeepAliveRequest
	node    int
	stream  *attachment // nil for a single call
	arrived core.Time

	released     bool      // the scenario lets it be acknowledged despite holdKeepalives
	acknowledged bool      // from now on, the member may count a lease from it
	abandoned    core.Time // when the member stopped waiting for the answer, or 0
}

// receive records a keepalive in the order of arrival.
func (c *cluster) receive(k *keepalive) (err error) {
	c.update(func() {
		k.arrived = c.clock.Now()
		c.keepalives = append(c.keepalives, k)
		if _, err = c.liveSession(k.Session); err == nil && c.failKeepalive {
			c.failKeepalive, err = false, errUnavailable
		}
	})
	return err
}

// acknowledge waits until the scenario lets a received keepalive pass, and returns the view that goes with the answer.
func (c *cluster) acknowledge(ctx context.Context, k *keepalive) (view *core.View, err error) {
	answered := c.await(ctx, func() bool {
		if c.holdKeepalives && !k.released || c.faults[k.node] == silent {
			return false
		}
		var s *session
		if s, err = c.liveSession(k.Session); err == nil {
			k.acknowledged, view = true, c.view(s, k.IncrementalViews || k.ViewPosition != 0)
		}
		return true
	})
	if !answered {
		c.update(func() { k.abandoned = c.clock.Now() })
		return nil, errUnavailable
	}
	return view, err
}

// nextView waits for a view after the request's position, or for a newly forged one. It returns nil if ctx ends first.
func (c *cluster) nextView(ctx context.Context, node int, r *controlpb.AwaitViewRequest) (view *core.View, err error) {
	var forged *core.View
	c.read(func() { forged = c.forged })
	c.await(ctx, func() bool {
		var s *session
		switch s, err = c.liveSession(r.Session); {
		case c.faults[node] == silent:
			err = nil
		case c.faults[node] == unavailable:
			err = errUnavailable
		case err == nil && (c.position > r.ViewPosition || c.forged != forged):
			view = c.view(s, r.IncrementalViews)
		}
		return view != nil || err != nil
	})
	return view, err
}

// lease is how long an acknowledged keepalive is valid. It needs the lock.
func (c *cluster) lease() time.Duration { return c.drift.Shrink(c.sessionTTL()) }

// sessionTTL is the TTL that sessions get. It needs the lock.
func (c *cluster) sessionTTL() time.Duration {
	if c.longLease {
		return 50 * c.ttl
	}
	return c.ttl
}

// leaseOver returns a time at which the lease of a correct member has certainly ended, unless another keepalive is
// acknowledged. The member read its clock before the keepalive arrived. That clock may be 2% slower than the
// suite's, and may advance in steps of 10 ms. It needs the lock.
func (c *cluster) leaseOver() core.Time {
	return c.lastRenewal().Add(c.lease()*102/100 + 10*time.Millisecond)
}

// lastRenewal returns when the latest acknowledged keepalive arrived. It needs the lock.
func (c *cluster) lastRenewal() (arrived core.Time) {
	for _, k := range c.keepalives {
		if k.acknowledged {
			arrived = k.arrived
		}
	}
	return arrived
}
