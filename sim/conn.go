package sim

import (
	"cmp"
	"maps"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// conn is a member's connection to one incarnation of one replica, over the same faulty
// network as everything else.
type conn struct {
	w       *World
	id      core.ConnID
	member  *member
	life    int // incarnation of the member's process
	replica *replica
	era     int // incarnation of the replica's process

	// What an sdkClient knows: the replica has answered, or has closed the connection.
	answered, closed bool
}

// attach connects a member to a replica.
func (w *World) attach(m *member, r *replica) {
	w.conns++
	c := &conn{w: w, id: core.ConnID(w.conns), member: m, life: m.incarnation, replica: r, era: r.incarnation}
	m.conn = c
	if r.up {
		r.conns[c.id] = c
	}
	w.tracef(m.member, "%s attaches to %s", m.processName(), r.name)
	w.after(w.network.delay(r.at, m.at), func() {
		if c.current() {
			m.heardAt = w.now
			m.receive(memberInput{attached: true})
		}
	})
}

// current reports whether the member still uses this connection.
func (c *conn) current() bool {
	m := c.member
	return m.up && m.incarnation == c.life && (m.conn == c || c.w.sla != nil && slices.Contains(c.w.sla.clientOf(c).former, c))
}

// toReplica sends a member's message.
func (c *conn) toReplica(m core.MemberMessage) {
	if m.Keepalive != nil {
		defer c.w.network.renewing(m.Keepalive.Session)()
	}
	c.traceToReplica("sent", m)
	if c.w.sla != nil {
		c.w.sla.clientOf(c).sent(c, m)
	}
	c.w.network.send(c.member.at, c.replica.at, func() {
		if !c.replica.up || c.replica.incarnation != c.era || c.w.sla != nil && c.replica.conns[c.id] == nil {
			if c.w.sla != nil {
				c.w.sla.clientOf(c).closedByNode(c) // a TCP reset, or an ICMP port-unreachable reply
			}
			return
		}
		c.traceToReplica("delivered", m)
		d := &c.w.digest
		d.words(uint64(c.w.now), uint64(c.id), 5)
		if m.Keepalive != nil {
			d.words(uint64(m.Keepalive.Session), m.Keepalive.Number)
			c.w.checks.heard(c.w.now, m.Keepalive.Session)
		}
		if m.Command != nil {
			d.text(m.Command.RequestId)
		}
		c.replica.receive(log.Input{Member: &log.MemberInput{Conn: c.id, Message: m}})
	})
}

// toMember sends a replica's message.
func (c *conn) toMember(m core.ReplicaMessage) {
	if m.Ack != nil {
		defer c.w.network.renewing(m.Ack.Session)()
	}
	c.traceToMember("sent", m)
	c.w.network.send(c.replica.at, c.member.at, func() {
		if !c.current() {
			return
		}
		c.traceToMember("delivered", m)
		if c.w.sla != nil {
			c.w.sla.clientOf(c).heard(c)
		}
		d := &c.w.digest
		d.words(uint64(c.w.now), uint64(c.id), 6)
		if m.View != nil {
			d.words(m.View.Revision, m.View.Position, uint64(len(m.View.Grants)))
		}
		if m.Ack != nil {
			d.words(uint64(m.Ack.Session), m.Ack.Number)
		}
		c.member.heardAt = c.w.now
		if m.View != nil && c.member.deaf() {
			v := *m.View
			v.Grants = slices.Clone(v.Grants)
			for i := range v.Grants {
				v.Grants[i].Ask = nil
			}
			m.View = &v
		}
		c.member.receive(memberInput{message: &m})
	})
}

// detach tells the replica that the connection ended. The notice may be lost.
func (c *conn) detach() { c.end(false) }

// end tells the replica that the connection ended: closed, or broken because the member's
// process ended without closing it.
func (c *conn) end(broken bool) {
	r := c.replica
	ending := log.Input{Detached: c.id}
	if broken && (c.w.gossip.on() || c.w.sla != nil && c.w.sla.TCP) {
		ending = log.Input{Broken: c.id}
	}
	c.w.network.send(c.member.at, r.at, func() {
		if r.up && r.incarnation == c.era {
			delete(r.conns, c.id)
			r.receive(ending)
		}
	})
}

// replicaDied makes the member reconnect when the notice that its replica ended arrives; that
// may be lost.
func (c *conn) replicaDied() {
	if r := c.w.sla; r != nil {
		if r.TCP {
			r.clientOf(c).closedByNode(c)
		}
		return
	}
	if c.w.network.chance(200) {
		return
	}
	c.w.network.send(c.replica.at, c.member.at, func() {
		if c.current() {
			c.member.reconnect()
		}
	})
}

func sortedConns(conns map[core.ConnID]*conn) []*conn {
	return slices.SortedFunc(maps.Values(conns), func(a, b *conn) int { return cmp.Compare(a.id, b.id) })
}
