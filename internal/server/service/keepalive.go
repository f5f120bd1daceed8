package service

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/server/streams"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// minRepeat is the shortest pause between two tellings of one keepalive.
const minRepeat = 20 * time.Millisecond

// KeepAlive renews a session once, over an attachment that lives for this call. It may
// be mixed with a stream of the same session: each gets the acknowledgements of what it
// sent itself, and their numbers are counted together.
func (s *Server) KeepAlive(ctx context.Context, r *controlpb.KeepAliveRequest) (*controlpb.KeepAliveResponse, error) {
	ctx, cancel := s.Bounded(ctx)
	defer cancel()
	caller, err := member(ctx)
	if err != nil {
		return nil, err
	}
	k, err := wire.KeepaliveOf(r)
	if err != nil {
		return nil, err
	}
	s.checkRollback(caller, memory{k.Cursor, k.Led})
	st, err := s.live(ctx, caller, k.Session)
	if err != nil {
		return nil, err
	}
	if err := s.mayRenew(caller, k.Session); err != nil {
		return nil, err
	}
	ttl := st.TTL
	wait := ttl / 2 // leaves time to try another node
	cause := "the registrar is unreachable, this node is behind,"
	if s.o.Cluster == core.DirectCluster {
		wait = ttl * 3 / 5 // there is no other node, and the previous renewal lets the member work for this long
		cause = "the store is unreachable or slow,"
		k.ViewPosition = math.MaxInt64 // the member gets its view with the acknowledgement, so the copy need not wait for that
	}
	// The wait ends before the window, so that the caller gets this error.
	ctx, stop := context.WithTimeoutCause(ctx, min(wait, s.o.Window*9/10), &core.Error{Code: core.CodeUnavailable, Message: fmt.Sprintf(
		"keepalive %d was not acknowledged in time: %s or the number was already used; retry with a higher number", k.Number, cause)})
	defer stop()
	if err := s.renew(ctx, k, ttl); err != nil {
		return nil, outcome(ctx, err)
	}
	view, err := s.viewFor(ctx, r)
	if err != nil {
		return nil, outcome(ctx, err)
	}
	return &controlpb.KeepAliveResponse{Session: r.GetSession(), Number: k.Number, Lease: durationpb.New(s.o.Epsilon.Shrink(ttl)), View: view}, nil
}

// renew tells the keepalive until it is acknowledged. To tell it again does no harm: it
// counts once, and the member counts its lease from before it called.
func (s *Server) renew(ctx context.Context, k *core.Keepalive, ttl time.Duration) error {
	acked, ended := make(chan struct{}, 1), make(chan struct{})
	end := sync.OnceFunc(func() { close(ended) })
	at, err := s.o.Attach(func(m core.ReplicaMessage) {
		if m.View != nil && m.View.Session == k.Session && !m.View.Live { // in direct mode, also while the registry still has it
			end()
		}
		if m.Ack != nil && m.Ack.Session == k.Session && m.Ack.Number == k.Number {
			s.meter.Acknowledged(k.Session, k.Number)
			select {
			case acked <- struct{}{}:
			default:
			}
		}
	})
	if err != nil {
		return err
	}
	defer at.Detach()
	s.meter.Received(k.Session, k.Number)
	defer s.meter.Abandoned(k.Session, k.Number)
	again := time.NewTicker(max(minRepeat, ttl/10))
	defer again.Stop()
	at.Send(core.MemberMessage{Keepalive: k}) // if it is dropped, it is told again below
	for {
		changed := s.o.Source.Changed()
		if st := s.session(k.Session); st.ended() {
			return sessionEnded(k.Session)
		}
		select {
		case <-acked:
			return nil
		case <-ended:
			return sessionEnded(k.Session)
		case <-changed:
		case <-again.C:
			at.Send(core.MemberMessage{Keepalive: k})
		case <-s.members.Done():
			return streams.ErrClosing
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// viewFor returns what the session leads, once this copy has reached the member's cursor. It returns
// nil if nothing has changed since the member's last view.
func (s *Server) viewFor(ctx context.Context, k *controlpb.KeepAliveRequest) (*controlpb.SessionView, error) {
	incremental := wantsIncremental(k)
	for {
		changed := s.o.Source.Changed()
		view, current := s.look(k, incremental)
		switch {
		case current && view == nil:
			return nil, nil
		case current && !view.Live:
			return nil, sessionEnded(core.SessionID(k.GetSession()))
		case current && !incremental && overGRPC(ctx) && !fitsGRPC(view):
			incremental = true
			continue
		case current:
			date(view, s.o.Source.ExpiresAt)
			return wire.SessionViewProto(view), nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// look reads the session's view, or nil if the member already has it. current is false while this copy
// is behind the member or may be stale.
func (s *Server) look(k *controlpb.KeepAliveRequest, incremental bool) (view *core.View, current bool) {
	id := core.SessionID(k.GetSession())
	s.o.Source.View(func(g *registry.Registry, st replica.Status) {
		switch current = st.Ready && g.Revision() >= k.GetCursor(); {
		case !current:
		case incremental:
			view, _ = g.View(id, k.GetViewPosition())
		default:
			view = completeView(g, id)
		}
	})
	return view, current
}
