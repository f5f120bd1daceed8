package host

import (
	"sync"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/replica"
)

// These limits keep members in other processes from taking more than a quarter of the inbox. The rest is
// for other replicas and for this node's own callers.
const (
	// maxAttachments is the maximum number of attachments of one host. It is twice the number of sessions that
	// a replica serves, because a single renewal call has an attachment of its own.
	maxAttachments = 2 * core.MaxAttached
	// maxWaiting bounds what one attachment may have waiting for the loop.
	maxWaiting = 64
	// maxAllWaiting bounds what all attachments together may.
	maxAllWaiting = maxInbox / 4
)

// Attachment is a member's connection to this host's replica.
type Attachment struct {
	host    *Host
	conn    core.ConnID
	deliver func(core.ReplicaMessage)
	waiting int  // inputs that the loop has not taken yet
	ended   bool // by Detach or Break
}

// attachments are the attachments of one host.
type attachments struct {
	mu   sync.Mutex
	next core.ConnID
	// byConn holds an attachment until the loop has taken note of its end: were the
	// place free before, a loop that hangs could be left any number of ends to take.
	byConn  map[core.ConnID]*Attachment
	waiting int // inputs of all
}

// init begins counting at a random place: an acknowledgement that was under way to a
// former life of this node finds nobody.
func (a *attachments) init() {
	a.next = core.ConnID(1<<32 + randomSeed()>>1)
	a.byConn = map[core.ConnID]*Attachment{}
}

// Attach connects a member in another process to this replica. The host calls deliver on its loop, with
// one message at a time, until [Attachment.Detach] or [Attachment.Break] has returned. deliver must not
// block, and must not call the host or the attachment. Errors have the type [*core.Error].
func (h *Host) Attach(deliver func(core.ReplicaMessage)) (*Attachment, error) {
	select {
	case <-h.done:
		return nil, errStopped
	default:
	}
	a := &h.attachments
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.byConn) >= maxAttachments {
		return nil, core.Refuse(core.CodeOverloaded, "%d members are attached to this node; attach to another", maxAttachments)
	}
	a.next++
	at := &Attachment{host: h, conn: a.next, deliver: deliver}
	a.byConn[at.conn] = at
	return at, nil
}

// Send passes a message from the member to the replica. It drops the message and returns false if too many
// messages are waiting or the attachment has ended. The member repeats important messages.
func (at *Attachment) Send(m core.MemberMessage) bool {
	a := &at.host.attachments
	a.mu.Lock()
	defer a.mu.Unlock()
	if at.ended || at.waiting >= maxWaiting || a.waiting >= maxAllWaiting {
		return false
	}
	// Within the lock: the loop may take the input at once, and then counts it back.
	if !at.host.inbox.offer(log.Input{Member: &log.MemberInput{Conn: at.conn, Message: m}}) {
		return false
	}
	at.waiting++
	a.waiting++
	return true
}

// Break ends the attachment because its connection failed. Unless the member reaches another node soon,
// its sessions are marked unresponsive early.
func (at *Attachment) Break() { at.end(log.Input{Broken: at.conn}) }

// Detach ends the attachment. Its sessions expire after their TTL unless the member renews them through
// another attachment. Detach may be called more than once.
func (at *Attachment) Detach() { at.end(log.Input{Detached: at.conn}) }

// end ends the attachment, once.
func (at *Attachment) end(in log.Input) {
	a := &at.host.attachments
	a.mu.Lock()
	defer a.mu.Unlock()
	if at.ended {
		return
	}
	at.ended = true
	// Not to be lost, or the replica would keep a place for nobody.
	at.host.inbox.force(in)
}

// give hands a message of the replica to the attachment it is for, if there is one.
func (a *attachments) give(out replica.MemberOutput) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if at := a.byConn[out.Conn]; at != nil && !at.ended {
		at.deliver(out.Message)
	}
}

// taken counts back what the loop took out of the inbox.
func (a *attachments) taken(inputs []log.Input) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for i := range inputs {
		switch in := &inputs[i]; {
		case in.Detached != 0:
			delete(a.byConn, in.Detached)
		case in.Broken != 0:
			delete(a.byConn, in.Broken)
		case in.Member != nil && in.Member.Conn != ownConn:
			a.waiting--
			a.byConn[in.Member.Conn].waiting-- // its end comes after all it sent
		}
	}
}
