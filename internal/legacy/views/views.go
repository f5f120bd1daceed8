// Package views serves the members of release 0.1, which know neither incremental views nor today's resignations.
//
// Those members treat every view as complete, require its grants in sorted order, and repeat a resignation until a
// view no longer shows the scope. They send the revision of their last view in the keepalive field where later members
// send its position.
//
// A complete, sorted view is correct for the members of every release. A member therefore gets such
// views until one of its keepalives proves that it understands incremental ones.
package views

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// grpcMessageBytes is the largest message that gRPC clients accept by default.
const grpcMessageBytes = 4 << 20

// Source is the node whose registry is read.
type Source interface {
	View(f func(g *registry.Registry, s replica.Status))
}

// lastViewOf returns the number by which a keepalive names its last view: a position or a revision.
func lastViewOf(k *controlpb.KeepAliveRequest) uint64 {
	return cmp.Or(k.GetViewPosition(), k.GetViewRevision()) //nolint:staticcheck // serves the deprecated field
}

// HasViewAt reports whether a keepalive says, by the deprecated field, that its member has the view of this revision.
func HasViewAt(k *controlpb.KeepAliveRequest, revision uint64) bool {
	return k.GetViewRevision() == revision //nolint:staticcheck // serves the deprecated field
}

// ReadsIncremental reports whether a keepalive cannot have come from a member of 0.1.
func ReadsIncremental(source Source, k *controlpb.KeepAliveRequest) (proven bool) {
	if k.GetIncrementalViews() || len(k.GetSeen()) > 0 {
		return true // 0.1 has neither field
	}
	if n := k.GetViewPosition(); n != 0 {
		source.View(func(g *registry.Registry, _ replica.Status) {
			// No view of the session can have a revision outside this range, so n is a position.
			session, live := g.Session(core.SessionID(k.GetSession()))
			proven = live && (n < session.OpenedAt || n > max(g.Revision(), k.GetCursor()))
		})
	}
	return proven
}

// Complete joins all parts of a session's view. It returns nil if the session is unknown.
func Complete(g *registry.Registry, id core.SessionID) *core.View {
	v, _ := g.View(id, 0)
	for v != nil && v.More {
		rest, _ := g.View(id, v.Position)
		v.Grants, v.Position, v.More = append(v.Grants, rest.Grants...), rest.Position, rest.More
	}
	return v
}

// SortGrants orders the grants of a view by scope.
func SortGrants(v *core.View) {
	slices.SortFunc(v.Grants, func(a, b core.Grant) int { return strings.Compare(a.Scope, b.Scope) })
}

// FitsGRPC reports whether a gRPC client with default settings accepts a message that holds v.
func FitsGRPC(v *core.View) bool {
	const envelope, expiresAt = 128, 16 // bytes that are added to the view, and to each grant
	return proto.Size(wire.SessionViewProto(v))+envelope+expiresAt*len(v.Grants) <= grpcMessageBytes
}

// Stream replaces the incremental views on one Attach stream with complete ones, for the
// members that may need that.
type Stream struct {
	source Source

	mu          sync.Mutex
	incremental bool // the member has proven that it needs no complete views
	sessions    map[core.SessionID]*sentView
}

// NewStream returns the state of a new Attach stream.
func NewStream(source Source) *Stream {
	return &Stream{source: source, sessions: map[core.SessionID]*sentView{}}
}

// sentView describes the last view that a session was sent.
type sentView struct {
	revision, position uint64 // both 0 before the first view
	leads              int    // how many scopes the session led
	partial            bool   // it was only the first part of a view
	// wantsAll is true if the member has behaved like one of 0.1. It then gets complete views
	// even above the default message limit of gRPC, which the SDK of that release raises.
	wantsAll bool
}

// Position returns the view position to pass to the replica for a keepalive of a live session.
func (c *Stream) Position(k *controlpb.KeepAliveRequest) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	id, n := core.SessionID(k.GetSession()), lastViewOf(k)
	sent := c.sessions[id]
	if sent == nil {
		sent = &sentView{}
	}
	asksForNextPart := sent.partial && n == sent.position && n != sent.revision
	if c.incremental = c.incremental || asksForNextPart || ReadsIncremental(c.source, k); c.incremental {
		return k.GetViewPosition()
	}
	c.sessions[id] = sent
	sent.wantsAll = sent.wantsAll || len(k.GetClaims()) > 0 || n == sent.revision && n != sent.position
	if n == sent.revision || n == sent.position {
		return sent.position
	}
	return 0 // the member does not have the last view
}

// Replace returns the messages to send in place of these. A view from the replica only signals that
// its session has changed. The replica signals nothing after a resignation, so a changed number of
// scopes also causes a view.
func (c *Stream) Replace(messages []core.ReplicaMessage) []core.ReplicaMessage {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.incremental {
		return messages
	}
	changed := map[core.SessionID]bool{}
	messages = slices.DeleteFunc(messages, func(m core.ReplicaMessage) bool {
		if m.View == nil {
			return false
		}
		if changed[m.View.Session] = true; !m.View.Live {
			delete(c.sessions, m.View.Session)
		}
		return m.View.Live
	})
	for _, id := range core.SortedKeys(c.sessions) {
		if v := c.next(id, changed[id]); v != nil {
			// Keep it ahead of the acknowledgements, as the replica's own views are.
			at := slices.IndexFunc(messages, func(m core.ReplicaMessage) bool { return m.Ack != nil })
			if at < 0 {
				at = len(messages)
			}
			messages = slices.Insert(messages, at, core.ReplicaMessage{View: v})
		}
	}
	return messages
}

// next returns the view to send to a session, or nil. If a view is due but cannot be sent now, the
// replica signals it again after the next keepalive.
func (c *Stream) next(id core.SessionID, changed bool) (v *core.View) {
	sent := c.sessions[id]
	var first *core.View
	var leads int
	c.source.View(func(g *registry.Registry, st replica.Status) {
		session, live := g.Session(id)
		if leads = session.Led; live && st.Ready && (changed || sent.revision != 0 && leads != sent.leads) {
			v = Complete(g, id)
			first, _ = g.View(id, 0)
		}
	})
	if v == nil {
		return nil
	}
	if first.More && !sent.wantsAll && !FitsGRPC(v) {
		// The complete view would break the stream of a later member. The first part is harmless to
		// a member of 0.1 that holds nothing else, and its answer shows which kind it is.
		if sent.leads > 0 && !sent.partial {
			return nil
		}
		v = first
	}
	SortGrants(v)
	sent.revision, sent.position, sent.leads, sent.partial = v.Revision, v.Position, leads, v.More
	return v
}
