package service

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// wantsIncremental reports whether a member has asked for incremental views. The others get complete ones.
func wantsIncremental(k *controlpb.KeepAliveRequest) bool {
	return k.GetIncrementalViews() || k.GetViewPosition() != 0
}

// completeView joins all parts of a session's view, sorted by scope. It returns nil if the session is unknown.
func completeView(g *registry.Registry, id core.SessionID) *core.View {
	v, _ := g.View(id, 0)
	for v != nil && v.More {
		rest, _ := g.View(id, v.Position)
		v.Grants, v.Position, v.More = append(v.Grants, rest.Grants...), rest.Position, rest.More
	}
	if v != nil {
		slices.SortFunc(v.Grants, func(a, b core.Grant) int { return strings.Compare(a.Scope, b.Scope) })
	}
	return v
}

// fitsGRPC reports whether a gRPC client with default settings accepts a message that holds v.
func fitsGRPC(v *core.View) bool {
	const envelope, expiresAt = 128, 16 // bytes that are added to the view, and to each grant
	return proto.Size(wire.SessionViewProto(v))+envelope+expiresAt*len(v.Grants) <= grpcMessageBytes
}

// completed replaces the live views among the messages with complete ones, unless the member has asked for incremental ones.
// A view from the replica then only signals a change, so the last one of each session is enough.
func (a *attached) completed(messages []core.ReplicaMessage) (all []core.ReplicaMessage) {
	if a.incremental.Load() {
		return messages
	}
	done := map[core.SessionID]bool{}
	for _, m := range slices.Backward(messages) {
		if m.View != nil && m.View.Live {
			id := m.View.Session
			if done[id] {
				continue
			}
			if done[id], m.View = true, a.service.streamedView(id); m.View == nil {
				continue // the replica signals it again after the next keepalive
			}
		}
		all = append(all, m)
	}
	slices.Reverse(all)
	return all
}

// streamedView returns the complete view of a session, or its first part if that is too large for gRPC. It returns nil if
// the session has ended, or this copy may be stale.
func (s *Server) streamedView(id core.SessionID) *core.View {
	var complete, first *core.View
	s.o.Source.View(func(g *registry.Registry, st replica.Status) {
		if _, live := g.Session(id); live && st.Ready {
			complete = completeView(g, id)
			first, _ = g.View(id, 0)
		}
	})
	if complete == nil || !first.More || fitsGRPC(complete) {
		return complete
	}
	return first
}
