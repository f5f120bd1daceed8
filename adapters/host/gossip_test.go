package host

import (
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// memberStatus finds a member in the registry of a host.
func memberStatus(h *Host, member string) (st registry.MemberStatus) {
	h.View(func(g *registry.Registry, _ replica.Status) { st = g.Member(member) })
	return st
}

func sessionNoted(h *Host, id core.SessionID) (noted bool) {
	h.View(func(g *registry.Registry, _ replica.Status) {
		s, _ := g.Session(id)
		noted = s.Noted
	})
	return noted
}

// What the registrar's gossip says against a member is in the log of every node, until
// the member is heard of.
func TestGossipIsAdvice(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		all := cluster(t, 3, registryOnly)
		d := &door{}
		at := d.attach(t, all[0].Host)
		session := d.open(t, all[0].Host, at, "outside")
		at.Send(keepalive(session, 1))
		poll.Until(t, "the keepalive is acknowledged", func() bool { _, ok := d.find(acked(session, 1)); return ok })
		for _, h := range all {
			if !h.Gossip(core.GossipNews{MemberID: "outside", Health: core.HealthDead}) {
				t.Fatal("the inbox is full")
			}
		}
		for _, h := range all {
			poll.Until(t, "the member is ineligible", func() bool { return memberStatus(h.Host, "outside").Ineligible == "dead" })
			poll.Until(t, "its session is noted", func() bool { return sessionNoted(h.Host, session) })
		}
		at.Send(keepalive(session, 2))
		for _, h := range all {
			poll.Until(t, "the member is eligible again", func() bool { return memberStatus(h.Host, "outside").Ineligible == "" })
		}
	})
}

func TestABrokenAttachmentIsASuspicion(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		all := cluster(t, 3, registryOnly)
		for i, h := range all {
			d := &door{}
			at := d.attach(t, h.Host)
			session := d.open(t, h.Host, at, string(rune('a'+i)))
			at.Send(keepalive(session, 1))
			poll.Until(t, "the keepalive is acknowledged", func() bool { _, ok := d.find(acked(session, 1)); return ok })
			at.Break()
			at.Detach() // is too late to change anything
			poll.Until(t, "the session is noted", func() bool { return sessionNoted(h.Host, session) })
			if at.Send(keepalive(session, 2)) {
				t.Error("a broken attachment takes messages")
			}
		}
	})
}
