package sim

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
)

// This file has the parts of the SDK's behaviour that matter only if the nodes are short of CPU time.

// The SDK's timeouts of the same names.
const (
	callWithin   = 3 * sec
	answerWithin = sec
)

// tellOverload sends the notice that the cluster is overloaded, or no longer is.
func (c *conn) tellOverload(is bool) {
	if _, heeds := c.client().(*sdkClient); !heeds {
		return
	}
	c.replica.work(costView, func() {
		c.w.network.Send(c.replica.at, c.member.at, func() { c.overloaded = is })
	})
}

// hasRequest reports whether an overloaded node is still working on a command. Otherwise the caller must send the message.
func (c *conn) hasRequest(m core.MemberMessage) bool {
	if !c.overloaded || m.Command == nil {
		return false
	}
	if sent, waits := c.requests[m.Command.RequestId]; waits && c.w.Now-sent < int64(callWithin) {
		return true
	}
	if c.requests == nil {
		c.requests = map[string]int64{}
	}
	c.requests[m.Command.RequestId] = c.w.Now
	return false
}

// answers reports whether a message shows that a slow node still serves.
func answers(m core.ReplicaMessage) bool {
	if m.Reply == nil {
		return m.Ack != nil
	}
	code := core.Code(m.Reply.Result.GetCode())
	return code != core.CodeUnavailable && code != core.CodeOverloaded
}

func (s *sdkClient) holdsLease() bool { return s.m.core.Until(s.m.now()) > s.m.now() }

// stays reports whether the member still waits for a silent node, because that has said that the cluster is overloaded.
func (s *sdkClient) stays() bool {
	c := s.m.conn
	return c != nil && c.overloaded && !c.failedSession && !c.closed && s.m.w.Now < s.silentAt+int64(callWithin)
}

// start starts a worker that has yet to make its first handshake.
func (s *sdkClient) start() {
	s.m.boot()
	delete(s.m.conn.replica.conns, s.m.conn.id)
	s.m.conn, s.dialed = nil, nil
	s.findNode()
}

// dial attaches to a node once that has found the time, and calls the next one if that takes longer than headStart.
// The SDK keeps its connections to slow nodes, so each node costs one handshake.
func (s *sdkClient) dial(search int, r *replica, rtt, headStart time.Duration) {
	w, cost, wait := s.m.w, costAttach, headStart
	if !slices.Contains(s.dialed, r) {
		s.dialed, cost, rtt = append(s.dialed, r), cost+costHandshake, 2*rtt
	}
	if !s.holdsLease() {
		wait = callWithin + time.Duration(s.rng.Int64N(int64(callWithin/2)))
	}
	w.After(wait, func() { s.call(search, min(2*headStart, maxHeadStart)) })
	r.later(rtt, func() {
		r.work(cost, func() {
			if search != s.search || s.stays() {
				return
			}
			s.search++
			for _, f := range s.former {
				if f.replica == r {
					f.detach()
				}
			}
			s.attachTo(r)
		})
	})
}
