package client

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
)

// delivers reports whether a message should go to a node now, in which case the caller must send it. Any other message is
// dropped, and the member repeats what matters. mu is held.
func (u *uplink) delivers(now core.Time, m core.MemberMessage) bool {
	return m.Command == nil || !u.link.hasRequest(now, m.Command.GetRequestId())
}

// send gives a message to the nodes that the member is attached to. There must be one. mu is held.
func (u *uplink) send(now core.Time, m core.MemberMessage) {
	silentAt := now.Add(u.silentAfter(now, m))
	if k := m.Keepalive; k != nil {
		u.unacked = &sentKeepalive{session: k.Session, number: k.Number, at: now, silentAt: silentAt}
	}
	p, err := wire.AttachRequestOf(m)
	if err != nil {
		panic(err) // the member says nothing else
	}
	u.link.send(p, now, silentAt)
	for _, f := range u.former {
		f.send(p, now, core.Never)
	}
}

// receive takes what a node said.
func (u *uplink) receive(l *link, m core.ReplicaMessage) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if l != u.link && !slices.Contains(u.former, l) {
		return
	}
	now := u.clock.Now()
	if m.Ack != nil {
		if k := u.unacked; k != nil && m.Ack.Session == k.session && m.Ack.Number >= k.number {
			u.unacked = nil
		}
		u.heard(now, l)
	}
	if m.Reply != nil {
		u.replied(now, l, m.Reply)
	}
	if u.member.step(now, m) {
		l.failedSession = false
	}
	u.member.flush(now)
	if m.Ack != nil {
		u.member.acknowledged(now)
	} else {
		u.member.poke() // the loop joins what several messages cause
	}
}

// replied leaves a node that cannot serve, and passes the answer of any other on. mu is held.
func (u *uplink) replied(now core.Time, l *link, r *core.Reply) {
	delete(l.unanswered, r.RequestID)
	answer := &core.Error{Code: core.Code(r.Result.GetCode()), Field: r.Result.GetField(), Message: r.Result.GetMessage()}
	switch answer.Code {
	case core.CodeUnavailable, core.CodeHalted:
		l.leave(answer)
	case core.CodeOverloaded: // the member repeats the request, and tries another node if this one stays silent
	default:
		if u.heard(now, l); u.member.replied(r.RequestID, answer) {
			u.trouble = answer // there will be room for the session when another ends
		}
	}
}

// noteLostSession makes the current node suspect; see [link.doubtAt]. mu is held.
func (u *uplink) noteLostSession() {
	if u.link != nil {
		u.link.failedSession = true
	}
}
