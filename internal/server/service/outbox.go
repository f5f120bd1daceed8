package service

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxReplies bounds the replies and views that wait for a member to read.
const maxReplies = 4 * maxStreamCommands

// outbox is what waits to be sent to an attached member, and what of it is under way. It is
// Bounded however slowly the member reads: of acknowledgements only the latest of each
// session waits, and of a long view one part. Nothing here blocks.
type outbox struct {
	wake      chan struct{} // holds one token while there is something to take
	expiresAt func(core.SessionID) (wall int64)
	begun     uint64 // counts the requests; only the goroutine that receives uses it

	mu       sync.Mutex
	said     []core.ReplicaMessage // replies and views, in order
	acks     map[core.SessionID]uint64
	underWay map[string]bool           // requests without a reply
	sessions map[core.SessionID]func() // of the caller, with what gives their place back
	closed   bool
}

func newOutbox(expiresAt func(core.SessionID) int64) outbox {
	return outbox{wake: make(chan struct{}, 1), expiresAt: expiresAt, acks: map[core.SessionID]uint64{},
		underWay: map[string]bool{}, sessions: map[core.SessionID]func(){}}
}

func (o *outbox) poke() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// put takes an acknowledgement or a view. Those of sessions that are not this stream's
// are dropped, save the news that one has ended.
func (o *outbox) put(m core.ReplicaMessage) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case m.Ack != nil && o.sessions[m.Ack.Session] != nil:
		o.acks[m.Ack.Session] = max(o.acks[m.Ack.Session], m.Ack.Number)
	case m.View != nil && len(o.said) < maxReplies && (!m.View.Live || o.sessions[m.View.Session] != nil):
		o.said = append(o.said, m) // one that has no room comes again with the next keepalive
		if !m.View.Live {
			o.drop(m.View.Session)
		}
	}
	o.poke()
}

// drop gives the place of a session back. The caller holds the lock.
func (o *outbox) drop(id core.SessionID) {
	if release := o.sessions[id]; release != nil {
		release()
		delete(o.sessions, id)
	}
}

// reply takes a reply. The error ends the stream of a member that asks on and on and
// reads nothing.
func (o *outbox) reply(r *core.Reply) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.said) >= maxReplies {
		return &core.Error{Code: core.CodeOverloaded, Message: fmt.Sprintf("stream closed: %d replies are unread; read replies before sending more requests", maxReplies)}
	}
	o.said = append(o.said, core.ReplicaMessage{Reply: r})
	o.poke()
	return nil
}

// answered takes the reply to a request that was under way. One that has no room is asked for again.
func (o *outbox) answered(r *core.Reply) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if delete(o.underWay, r.RequestID); len(o.said) < maxReplies {
		o.said = append(o.said, core.ReplicaMessage{Reply: r})
	}
	o.poke()
}

// responses converts messages for sending.
func (o *outbox) responses(said []core.ReplicaMessage) []*controlpb.AttachResponse {
	batch := make([]*controlpb.AttachResponse, 0, len(said))
	for _, m := range said {
		if m.View != nil {
			date(m.View, o.expiresAt) // without the lock: the node's loop may wait for it
		}
		batch = append(batch, wire.AttachResponseOf(m))
	}
	return batch
}

// empty returns all that waits, and forgets it.
func (o *outbox) empty() []core.ReplicaMessage {
	o.mu.Lock()
	defer o.mu.Unlock()
	said := o.said
	for _, id := range slices.Sorted(maps.Keys(o.acks)) {
		said = append(said, core.ReplicaMessage{Ack: &core.Ack{Session: id, Number: o.acks[id]}})
	}
	o.said = nil
	clear(o.acks)
	return said
}

// date says of all that a session leads when that ends unless it is renewed before.
func date(v *core.View, expiresAt func(core.SessionID) int64) {
	if len(v.Grants) == 0 {
		return
	}
	until := expiresAt(v.Session)
	for i := range v.Grants {
		v.Grants[i].ExpiresAtWall = until
	}
}

// begin notes a request as under way; false when too many are.
func (o *outbox) begin(id string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.underWay[id] && len(o.underWay) < maxStreamCommands {
		o.underWay[id] = true
		o.begun++
	}
	return o.underWay[id]
}

func (o *outbox) end(id string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.underWay, id)
}

func (o *outbox) underWayCount() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.underWay)
}

func (o *outbox) has(id core.SessionID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.sessions[id] != nil
}

// add makes a session one of this stream's. False when all places are taken, or the
// stream has ended.
func (o *outbox) add(id core.SessionID, release func()) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed || len(o.sessions) >= MaxStreamSessions {
		return false
	}
	o.sessions[id] = release
	return true
}

// close gives all places back.
func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	for id := range o.sessions {
		o.drop(id)
	}
}
