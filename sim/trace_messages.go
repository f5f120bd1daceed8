package sim

import (
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// traceToReplica traces a member's message. The verb says what happens to it, "sent" or "delivered".
func (c *conn) traceToReplica(verb string, m core.MemberMessage) {
	t, now := c.w.trace, c.w.Now
	if t == nil {
		return
	}
	route := c.member.processName() + " -> " + c.replica.Name + " " + verb
	if k := m.Keepalive; k != nil {
		t.addRenewal(now, k.Session, fmt.Sprintf("%s: keepalive %d of session %d", route, k.Number, k.Session))
	}
	if m.Command != nil {
		t.write(now, "", route+": "+describeCommand(m.Command))
	}
}

// traceToMember traces a replica's message to a member.
func (c *conn) traceToMember(verb string, m core.ReplicaMessage) {
	t, now := c.w.trace, c.w.Now
	if t == nil {
		return
	}
	route := c.replica.Name + " -> " + c.member.processName() + " " + verb
	if a := m.Ack; a != nil {
		t.addRenewal(now, a.Session, fmt.Sprintf("%s: acknowledgement of keepalive %d of session %d", route, a.Number, a.Session))
		if verb == "delivered" && t.leases != nil {
			c.w.traceRenewal(c.member, a.Session)
		}
	}
	if v := m.View; v != nil {
		t.write(now, "", fmt.Sprintf("%s: view of session %d at revision %d with %d grants, live: %v", route, v.Session, v.Revision, len(v.Grants), v.Live))
	}
	if r := m.Reply; r != nil {
		t.write(now, "", fmt.Sprintf("%s: reply to %s: %q at revision %d", route, r.RequestID, r.Result.GetCode(), r.Result.GetRevision()))
	}
}

// traceDelivery traces a message between replicas as it arrives.
func (w *World) traceDelivery(m *log.Message) {
	if w.trace == nil {
		return
	}
	route := fmt.Sprintf("replica-%d -> replica-%d delivered: ", m.From, m.To)
	text := "control message"
	switch {
	case m.Keepalive != nil:
		w.trace.addRenewal(w.Now, m.Keepalive.Session, fmt.Sprintf("%skeepalive %d of session %d", route, m.Keepalive.Number, m.Keepalive.Session))
		return
	case m.Ack != nil:
		text = fmt.Sprintf("acknowledgement of keepalive %d of session %d", m.Ack.Number, m.Ack.Session)
	case m.Raft != nil:
		r := m.Raft
		text = fmt.Sprintf("%v term %d index %d commit %d entries %d reject %v", r.GetType(), r.GetTerm(), r.GetIndex(), r.GetCommit(), len(r.GetEntries()), r.GetReject())
	case len(m.Proposal) > 0:
		text = fmt.Sprintf("proposal of %d commands, first %s", len(m.Proposal), describeCommand(m.Proposal[0]))
	case m.Suspicion != 0:
		text = fmt.Sprintf("the connection of session %d broke", m.Suspicion)
	case m.Written != nil:
		text = fmt.Sprintf("the store holds entry %d", m.Written.Last)
	}
	w.trace.write(w.Now, "", route+text)
}

func describeCommand(c *logpb.Command) string {
	m := c.ProtoReflect()
	if kind := m.WhichOneof(m.Descriptor().Oneofs().ByName("kind")); kind != nil {
		return fmt.Sprintf("%s %s", kind.Name(), c.RequestId)
	}
	return c.RequestId
}
