package service

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/stream"
	"github.com/omnirelay/leadership/internal/server/streams"
	"github.com/omnirelay/leadership/internal/system/safely"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Limits of one Attach stream.
const (
	// MaxStreamSessions bounds the live sessions of one stream.
	MaxStreamSessions = 8
	// maxStreamCommands bounds the requests of one stream that have no reply yet.
	maxStreamCommands = 64
	// MaxStreamMessages bounds the keepalives, and the repeated or refused requests, of one stream in a second: what
	// eight sessions of the shortest TTL send, with some room. Other requests count against their caller's rate.
	MaxStreamMessages = 500
)

var errNotHeardOf = &core.Error{Code: core.CodeUnavailable, Field: "session", Message: "this node does not know the session yet; retry, or use another node"}

type memberStream = grpc.BidiStreamingServer[controlpb.AttachRequest, controlpb.AttachResponse]

// attached is one Attach stream. One goroutine receives, one sends, and the call's own
// watches over both.
type attached struct {
	service     *Server
	stream      memberStream
	logger      *slog.Logger
	renewals    renewals
	at          Attachment
	allowed     *rate.Limiter
	asked       *rate.Limiter // of the resignations that do not count against the caller
	incremental atomic.Bool   // the member has asked for incremental views
	outbox
}

// Attach serves a member until it leaves, stops reading, breaks a limit, or the node
// stops.
func (s *Server) Attach(stream memberStream) error {
	caller, err := member(stream.Context())
	if err != nil {
		return err
	}
	if s.members.Err() != nil {
		return streams.ErrClosing
	}
	a := &attached{service: s, stream: stream, outbox: newOutbox(s.o.Source.ExpiresAt),
		allowed: rate.NewLimiter(MaxStreamMessages, MaxStreamMessages), asked: rate.NewLimiter(MaxStreamMessages, MaxStreamMessages)}
	if a.at, err = s.o.Attach(a.deliver); err != nil {
		return err
	}
	defer a.close()
	defer a.at.Detach()
	a.logger = s.o.Logger.With("caller", caller.Name, "member", caller.Member, "protocol", transport.Protocol(stream.Context()))
	a.logger.Info("member attached")
	defer s.o.Metrics.StreamOpened(streams.APIGRPC, transport.Protocol(stream.Context()))()
	ctx, cancel := streams.WhileValid(stream.Context(), a.renewals.reloaded)
	defer cancel()
	err = streams.WithWriteTimeout(ctx, stream, s.o.WriteTimeout, a.run)
	if errors.Is(err, streams.ErrCut) {
		err = core.Refuse(core.CodeUnavailable, "stream closed: the member read nothing for %v; attach again", s.o.WriteTimeout)
	}
	if s.brokeOff(err) {
		a.at.Break() // before Detach, which then does nothing
		a.logger.Info("member connection lost", "cause", err)
	} else {
		a.logger.Info("member detached", "cause", err)
	}
	return err
}

// caller returns the caller, with the grants of the latest reload.
func (a *attached) caller() access.Caller { return access.CallerFrom(a.stream.Context()) }

// brokeOff reports whether a stream ended that neither side wished to end: the member may be gone. One that goes
// elsewhere without a word looks the same, and is heard of from there at once.
func (s *Server) brokeOff(err error) bool {
	byNode := s.members.Err() != nil || errors.As(err, new(*core.Error))
	byMember := err == nil || errors.Is(err, io.EOF) || errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded
	return !byNode && !byMember
}

// run sends what there is and waits for more.
func (a *attached) run(ctx context.Context, send func([]*controlpb.AttachResponse) error) error {
	s := a.service
	_ = grpc.SetHeader(ctx, s.streams.AddressesHeader()) // if the stream has ended, send says so
	if err := send(a.welcome(ctx)); err != nil {
		return err
	}
	received := safely.Go(a.receive)
	var last <-chan time.Time // set when the member will send no more
	var lost <-chan time.Time // set while the node cannot vouch for its copy
	var changed <-chan struct{}
	var overloaded, told bool
	wantsNotices := len(metadata.ValueFromIncomingContext(ctx, wire.OverloadHeader)) > 0
	look := func() {
		if changed = s.o.Source.NodesChanged(); stream.Doubt(s.o.Source) == nil {
			lost = nil
		} else if lost == nil && s.o.Cluster != core.DirectCluster { // a copy's member has nowhere else to go
			lost = time.After(s.o.Window/4 + rand.N(s.o.Window/4)) // not all members leave at once
		}
		overloaded = wantsNotices && lost == nil && s.clusterOverloaded()
	}
	for look(); ctx.Err() == nil; {
		done := last != nil && a.underWayCount() == 0
		batch := a.take()
		if overloaded != told {
			told, batch = overloaded, append(batch, &controlpb.AttachResponse{Kind: &controlpb.AttachResponse_Overloaded{Overloaded: overloaded}})
		}
		if err := send(batch); err != nil || done {
			return err
		}
		select {
		case <-a.wake:
		case err := <-received:
			if !errors.Is(err, io.EOF) {
				_ = send(a.take()) // what led to it, as far as it is read
				return err
			}
			last = time.After(s.o.Window)
		case <-last:
			return nil
		case <-changed:
			look()
		case <-lost:
			return a.farewell(send, "this node has lost contact with the cluster")
		case <-s.members.Done():
			return a.farewell(send, "this node is shutting down")
		case <-ctx.Done():
		}
	}
	return streams.Ended(ctx)
}

// clusterOverloaded reports whether members should stay with a node that answers late.
func (s *Server) clusterOverloaded() (is bool) {
	s.o.Source.View(func(_ *registry.Registry, status replica.Status) {
		is = status.Overloaded && !status.RegistrarLagsAlone
	})
	return is
}

// take returns everything that waits to be sent, with views in the form that the member understands.
func (a *attached) take() []*controlpb.AttachResponse { return a.responses(a.completed(a.empty())) }

func (a *attached) welcome(ctx context.Context) []*controlpb.AttachResponse {
	o := &a.service.o
	w := &controlpb.Welcome{NodeId: o.NodeID, ClusterId: o.Cluster, Transport: transport.Protocol(ctx), ClockDriftPermille: uint32(o.Epsilon)}
	o.Source.View(func(g *registry.Registry, _ replica.Status) { w.Revision = g.Revision() })
	w.MemberId = a.caller().Member
	w.SafeTtlMs = uint32(a.service.safeTTL().Milliseconds()) //nolint:gosec // at most core.MaxTTL
	return []*controlpb.AttachResponse{{Kind: &controlpb.AttachResponse_Welcome{Welcome: w}}}
}

// farewell tells where else to go, with what was still to be told, and ends the stream.
func (a *attached) farewell(send func([]*controlpb.AttachResponse) error, reason string) error {
	batch := append(a.take(), &controlpb.AttachResponse{Kind: &controlpb.AttachResponse_Farewell{
		Farewell: &controlpb.Farewell{Reason: reason, Others: ifSet(a.service.o.Others)}}})
	if err := send(batch); err != nil {
		return err
	}
	return &core.Error{Code: core.CodeUnavailable, Message: reason + "; attach to another node"}
}

// receive takes what the member sends until the stream ends or breaks a rule.
func (a *attached) receive() error {
	for {
		p, err := a.stream.Recv()
		if err != nil {
			return err
		}
		before := a.begun
		if err := a.message(p); err != nil {
			return err
		}
		if a.begun == before && !a.allowed.Allow() {
			return &core.Error{Code: core.CodeOverloaded, Message: fmt.Sprintf("more than %d messages in a second; send one keepalive every fifth of the TTL", MaxStreamMessages)}
		}
	}
}

// message takes one message. An error ends the stream; a request that is refused is
// answered instead.
func (a *attached) message(p *controlpb.AttachRequest) error {
	m, err := wire.MemberMessageOf(p)
	id := wire.RequestIDOf(p)
	switch {
	case err != nil && (id == "" || len(id) > wire.MaxRequestID):
		return err
	case err != nil:
		return a.refuse(id, err)
	case m.Keepalive != nil:
		return a.keepalive(m.Keepalive, p.GetKeepAlive())
	}
	if err := a.allow(m.Command); err != nil {
		return a.refuse(id, err)
	}
	if m.Command.GetOpenSession() != nil { // its base is the member's cursor, which outlasts its sessions
		a.service.checkRollback(a.caller(), memory{revision: m.Command.Base})
	}
	// Nothing waits here for a copy that is behind: other messages would wait behind it.
	if err := a.service.mayAsk(a.caller(), m.Command, func() error { return errNotHeardOf }); err != nil {
		return a.refuse(id, err)
	}
	return a.command(id, m)
}

// allow counts a request as one of its caller. Who gives up what it was asked for is not
// held up: nobody leads the scope until it has been heard.
func (a *attached) allow(c *logpb.Command) error {
	if r := c.GetResign(); r != nil && a.askedFor(r) && a.asked.Allow() {
		return nil
	}
	return a.service.o.Gate.Limiter.Request(a.caller())
}

// askedFor reports whether the registry has asked the holder for any of what r gives up or reports.
func (a *attached) askedFor(r *logpb.Resign) (asked bool) {
	a.service.o.Source.View(func(g *registry.Registry, _ replica.Status) {
		asked = slices.ContainsFunc(r.GivenUp, func(l *logpb.Leadership) bool {
			sc, there := g.Scope(l.Scope)
			return there && sc.Led && sc.Ask != nil && uint64(sc.Leader.Session) == r.Session && sc.Leader.Fence == l.Fence
		}) || slices.ContainsFunc(r.Opened, func(l *logpb.Leadership) bool {
			sc, _ := g.Scope(l.Scope)
			return sc.Opening && g.Leads(core.SessionID(r.Session), l.Scope, l.Fence)
		})
	})
	return asked
}

// keepalive passes a keepalive for one of the caller's sessions to the replica. k was converted from p.
func (a *attached) keepalive(k *core.Keepalive, p *controlpb.KeepAliveRequest) error {
	if !a.has(k.Session) {
		a.service.checkRollback(a.caller(), memory{k.Cursor, k.Led})
		passed, err := a.admit(k)
		if !passed {
			return err
		}
	}
	if allowed, err := a.mayRenew(k.Session); !allowed {
		return err
	}
	if wantsIncremental(p) {
		a.incremental.Store(true)
	}
	a.service.meter.Received(k.Session, k.Number)
	a.at.Send(core.MemberMessage{Keepalive: k}) // what is dropped comes again
	if !a.has(k.Session) {                      // the stream has ended meanwhile
		a.service.meter.Abandoned(k.Session, k.Number)
	}
	return nil
}

// admit looks at a session that is new to this stream. passed is false when its
// keepalive is not to be passed on; with an error the stream ends.
func (a *attached) admit(k *core.Keepalive) (passed bool, err error) {
	st := a.service.session(k.Session)
	switch {
	case !st.known:
		return false, nil // this copy is behind; the member tells it again
	case st.ended() && st.revision >= k.Cursor:
		// Told from here: to the replica every attachment is a place taken.
		a.deliver(core.ReplicaMessage{View: &core.View{Session: k.Session, Revision: st.revision}})
		return false, nil
	case !st.live:
		return false, nil
	}
	if err := a.service.actAs(a.caller(), st.status.MemberID); err != nil {
		return false, err
	}
	release, err := a.service.o.Gate.Limiter.Session(st.status.MemberID)
	if err != nil {
		return false, err
	}
	if !a.add(k.Session, a.service.endingWaits(k.Session, release)) {
		release()
		return false, &core.Error{Code: core.CodeLimit, Field: "session", Message: fmt.Sprintf("more than %d sessions on one stream; open another stream", MaxStreamSessions)}
	}
	return true, nil
}

// command passes a request on, once while it is under way.
func (a *attached) command(id string, m core.MemberMessage) error {
	if !a.begin(id) {
		return a.refuse(id, &core.Error{Code: core.CodeOverloaded, Message: fmt.Sprintf("%d requests on this stream are still unanswered; this one was not executed, retry later", maxStreamCommands)})
	}
	a.service.complete(m.Command, a.caller())
	if err := a.service.checkShare(m.Command); err != nil {
		a.end(id)
		return a.refuse(id, err)
	}
	if a.at.Send(m) {
		return nil
	}
	a.end(id)
	return a.refuse(id, &core.Error{Code: core.CodeOverloaded, Message: "this node's request queue is full; the request was not executed, retry later"})
}

// refuse answers a request from here.
func (a *attached) refuse(id string, err error) error {
	result := &core.Result{Code: string(core.CodeUnavailable), Message: err.Error()}
	var refused *core.Error
	if errors.As(err, &refused) {
		result.Code, result.Field, result.Message = string(refused.Code), refused.Field, refused.Message
	}
	a.service.o.Source.View(func(g *registry.Registry, _ replica.Status) { result.Revision = g.Revision() })
	return a.reply(&core.Reply{RequestID: id, Result: result})
}

// deliver takes what the replica says. It is called on the node's loop.
func (a *attached) deliver(m core.ReplicaMessage) {
	if m.Reply != nil {
		a.service.noteQuota(a.caller(), m.Reply.Result)
		id := ownID(m.Reply.RequestID)
		a.answered(&core.Reply{RequestID: id, Result: m.Reply.Result})
		return
	}
	if m.Ack != nil {
		a.service.meter.Acknowledged(m.Ack.Session, m.Ack.Number)
	}
	a.put(m)
}
