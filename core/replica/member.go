package replica

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// attachments are the members that this replica serves. It forwards their keepalives to the
// registrar, passes the answers back, and tells each member what it leads from its own copy
// of the registry.
type attachments struct {
	bySession map[core.SessionID]*attachment
	byConn    map[core.ConnID]map[core.SessionID]bool
	pending   map[core.SessionID]bool // views to be checked
	behind    map[core.SessionID]bool // views that wait until this copy has caught up
}

type attachment struct {
	conn core.ConnID
	// cursor is the highest revision that the member has seen on any replica. Until this
	// copy has reached it, the member gets no views from here.
	cursor uint64
	// position is that of the view that the member has, or of the latest that was sent.
	position  uint64
	awaits    bool // the latest view is incomplete; more follows when the member has received it
	lastHeard core.Time
	ended     bool // the member was told that its session ended
	// unanswered is the number of the latest keepalive; 0: it was acknowledged.
	unanswered uint64
	// refusal is set only in direct mode; see [Replica.holdRefusal].
	refusal *core.Keepalive
}

func newAttachments() attachments {
	return attachments{bySession: map[core.SessionID]*attachment{}, byConn: map[core.ConnID]map[core.SessionID]bool{}, pending: map[core.SessionID]bool{}, behind: map[core.SessionID]bool{}}
}

func (a *attachments) dirty() bool { return len(a.pending) > 0 }

func (a *attachments) mark(id core.SessionID) {
	if a.bySession[id] != nil {
		a.pending[id] = true
	}
}

func (a *attachments) markAll() {
	for _, id := range core.SortedKeys(a.bySession) {
		a.pending[id] = true
	}
}

// detach removes a connection, and returns the sessions that used it.
func (a *attachments) detach(conn core.ConnID) (sessions []core.SessionID) {
	sessions = core.SortedKeys(a.byConn[conn])
	for _, id := range sessions {
		a.remove(id)
	}
	return sessions
}

func (a *attachments) remove(id core.SessionID) {
	a.disconnect(id, a.bySession[id].conn)
	delete(a.bySession, id)
	delete(a.pending, id)
}

func (a *attachments) disconnect(id core.SessionID, conn core.ConnID) {
	if delete(a.byConn[conn], id); len(a.byConn[conn]) == 0 {
		delete(a.byConn, conn)
	}
}

// attach finds or adds the attachment of a session. If all places are taken, the one that
// was silent longest is removed.
func (a *attachments) attach(now core.Time, id core.SessionID, conn core.ConnID) *attachment {
	at := a.bySession[id]
	if at == nil {
		if len(a.bySession) >= core.MaxAttached {
			a.evict()
		}
		at = &attachment{}
		a.bySession[id] = at
	}
	if at.conn != conn {
		a.disconnect(id, at.conn)
		at.conn, at.ended = conn, false
	}
	if a.byConn[conn] == nil {
		a.byConn[conn] = map[core.SessionID]bool{}
	}
	a.byConn[conn][id] = true
	at.lastHeard = now
	return at
}

func (a *attachments) evict() {
	var victim core.SessionID
	for _, id := range core.SortedKeys(a.bySession) {
		if victim == 0 || a.bySession[id].lastHeard < a.bySession[victim].lastHeard {
			victim = id
		}
	}
	a.remove(victim)
}

// receiveMember handles a message of an attached member.
func (r *Replica) receiveMember(in *log.MemberInput) {
	switch {
	case in.Message.Keepalive != nil && r.env.Registry.Outdated(): // the member tries another node
	case in.Message.Keepalive != nil:
		r.receiveKeepalive(in.Conn, in.Message.Keepalive)
	case in.Message.Command != nil:
		r.receiveCommand(in.Conn, in.Message.Command)
	}
}

func (r *Replica) receiveKeepalive(conn core.ConnID, k *core.Keepalive) {
	at := r.attached.attach(r.env.Now, k.Session, conn)
	at.cursor = max(at.cursor, k.Cursor)
	at.position, at.awaits, at.ended = k.ViewPosition, false, false // what was sent may be lost
	r.attached.mark(k.Session)
	at.unanswered = k.Number
	r.forward(conn, k)
}

// forwardAgain gives a new registrar the keepalives that have just come and that no registrar answered: a short
// lease may end before the next one is due. Older ones stay here. Their members may have died with the former
// registrar, and would be replaced later by as long as a keepalive waited.
func (r *Replica) forwardAgain() {
	since := r.env.Now.Add(-core.MaxKeepaliveWait)
	for _, id := range core.SortedKeysWhere(r.attached.bySession, func(at *attachment) bool { return at.unanswered != 0 && at.lastHeard >= since }) {
		at := r.attached.bySession[id]
		if s, live := r.env.Registry.Session(id); live && r.env.Now.Sub(at.lastHeard) > core.KeepaliveInterval(s.TTL) {
			continue // if the member lives, its next keepalive is on its way
		}
		r.forward(at.conn, &core.Keepalive{Session: id, Number: at.unanswered, Cursor: at.cursor})
	}
}

// forward passes a keepalive to the registrar, if one is known.
func (r *Replica) forward(conn core.ConnID, k *core.Keepalive) {
	switch {
	case r.direct != nil:
		r.direct.Renew(conn, k)
		r.holdRefusal(k)
	case r.env.Leading:
		r.receiveForwarded(r.env.Config.ID, conn, k)
	case r.env.Lead != 0:
		r.out.Messages = append(r.out.Messages, log.Message{From: r.env.Config.ID, To: r.env.Lead, Conn: conn, Keepalive: r.withoutSoundClaims(k)})
	}
}

// receiveForwarded handles a keepalive as the registrar. A deposed registrar that does not
// know it yet does no harm: nothing confirms that it leads.
func (r *Replica) receiveForwarded(from core.NodeID, conn core.ConnID, k *core.Keepalive) {
	// During a write, a member may rightly claim what this copy has yet to apply.
	if overtaken := r.keeper.Receive(r.env.Now, from, conn, k); !overtaken && r.writing == nil {
		r.receiveClaims(k)
	}
}

// receiveCommand handles a command about the member's own session.
func (r *Replica) receiveCommand(conn core.ConnID, c *logpb.Command) {
	w := waiter{conn: conn, member: true}
	switch c.Kind.(type) {
	case *logpb.Command_OpenSession:
		r.accept(c, w)
	case *logpb.Command_CloseSession, *logpb.Command_Stand, *logpb.Command_Withdraw, *logpb.Command_Resign:
		if c.Base == 0 {
			c.Base = r.env.Registry.Revision()
		}
		r.accept(c, w)
	default:
		r.refuse(c.RequestId, core.Invalid("kind", "%T is not a member's command", c.Kind), w)
	}
}

// sendViews tells attached members what changed for them.
func (r *Replica) sendViews() {
	if r.log.Doubtful() {
		clear(r.attached.pending) // all are checked again when the log was read again
		return
	}
	for _, id := range core.SortedKeys(r.attached.pending) {
		at := r.attached.bySession[id]
		if at == nil {
			continue
		}
		if r.env.Registry.Revision() < at.cursor {
			r.attached.behind[id] = true
			continue
		}
		r.sendView(id, at)
	}
	r.attached.pending = core.Emptied(r.attached.pending)
}

// caughtUp has the views that waited for this copy checked again, after an entry was
// applied.
func (a *attachments) caughtUp() {
	for _, id := range core.SortedKeys(a.behind) {
		a.pending[id] = true
	}
	a.behind = core.Emptied(a.behind)
}

func (r *Replica) sendView(id core.SessionID, at *attachment) {
	v, known := r.env.Registry.View(id, at.position)
	if r.direct != nil && r.direct.Forfeited(id) {
		v = &core.View{Session: id, Revision: r.env.Registry.Revision()}
	}
	if !known || v == nil || at.awaits && v.Live || at.ended && !v.Live {
		return
	}
	at.position, at.awaits, at.ended = v.Position, v.More, !v.Live
	r.out.Members = append(r.out.Members, MemberOutput{Conn: at.conn, Message: core.ReplicaMessage{View: v}})
}
