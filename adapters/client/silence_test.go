package client

import (
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// On a slow link, a keepalive is sent before the previous one is acknowledged.
func TestAnEarlierAcknowledgementLeavesTheLatestKeepaliveAwaited(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		n := newRegistry(t, "a").serve()
		c := newClient(t, "alice", []*node{n}, longLease)
		next(t, "a call", stand(t, c, "a").begun)
		n.change(func() { n.mute = true })

		c.mu.Lock()
		l, session := c.uplink().link, c.session.own.member.Session()
		c.session.send(c.clock.Now(), core.MemberMessage{Keepalive: &core.Keepalive{Session: session, Number: 1000}})
		c.mu.Unlock()
		c.uplink().receive(l, core.ReplicaMessage{Ack: &core.Ack{Session: session, Number: 1}})

		c.mu.Lock()
		defer c.mu.Unlock()
		if l.silentAt == core.Never {
			t.Error("the client no longer waits for its latest keepalive")
		}
		n.change(func() { n.mute = false })
	})
}
