package conform

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func (n *node) intercept(ctx context.Context, request any, _ *grpc.UnaryServerInfo, call grpc.UnaryHandler) (any, error) {
	if err := n.admit(ctx); err != nil {
		return nil, statusOf(err)
	}
	response, err := call(ctx, request)
	return response, statusOf(err)
}

func statusOf(err error) error {
	var e *core.Error
	if !errors.As(err, &e) {
		return err
	}
	refusal := wire.Refusal{Code: wire.GRPCCode(e), Text: e.Message, Reason: string(e.Code), Field: e.Field}
	return refusal.Status().Err()
}

// attachment is an Attach stream.
type attachment struct {
	node     *node
	ctx      context.Context
	out      chan core.ReplicaMessage
	followed map[uint64]bool // the sessions whose views are sent as they change
}

func (n *node) Attach(stream controlpb.LeadershipMemberService_AttachServer) error {
	if err := n.admit(stream.Context()); err != nil {
		return statusOf(err)
	}
	c := n.cluster
	ctx, end := context.WithCancelCause(stream.Context())
	defer end(nil)
	welcome := &controlpb.Welcome{NodeId: nodeID(n.index), ClusterId: clusterID, Transport: transport.HTTP2}
	c.read(func() { welcome.Revision, welcome.ClockDriftPermille = c.revision, uint32(c.drift.Permille()) })
	a := &attachment{node: n, ctx: ctx, out: make(chan core.ReplicaMessage), followed: map[uint64]bool{}}
	go func() { end(a.receive(stream)) }()
	go func() {
		if c.await(ctx, func() bool { return c.faults[n.index] == unavailable || n.authenticate(connectionOf(ctx)) != nil }) {
			end(n.admit(ctx))
		}
	}()
	err := stream.Send(&controlpb.AttachResponse{Kind: &controlpb.AttachResponse_Welcome{Welcome: welcome}})
	for err == nil {
		select {
		case m := <-a.out:
			err = stream.Send(wire.AttachResponseOf(m))
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	if errors.Is(err, errUnavailable) {
		farewell := &controlpb.Farewell{Reason: "this node is shutting down"}
		_ = stream.Send(&controlpb.AttachResponse{Kind: &controlpb.AttachResponse_Farewell{Farewell: farewell}})
	}
	if errors.As(err, new(*core.Error)) {
		return statusOf(err)
	}
	return nil // the member has left
}

func (a *attachment) send(m core.ReplicaMessage) {
	select {
	case a.out <- m:
	case <-a.ctx.Done():
	}
}

// receive handles the member's messages, and returns why the stream must end.
func (a *attachment) receive(stream controlpb.LeadershipMemberService_AttachServer) error {
	for {
		p, err := stream.Recv()
		if err != nil {
			return err
		}
		if err := a.node.admit(a.ctx); err != nil {
			return err
		}
		m, err := wire.MemberMessageOf(p)
		switch {
		case err != nil:
			return err
		case m.Keepalive != nil:
			a.keepalive(p.GetKeepAlive())
		default:
			result, err := a.node.cluster.execute(m.Command)
			if e := new(core.Error); errors.As(err, &e) {
				result = &core.Result{Code: string(e.Code), Message: e.Message, Field: e.Field}
			}
			a.send(core.ReplicaMessage{Reply: &core.Reply{RequestID: m.Command.RequestId, Result: result}})
		}
	}
}

// keepalive answers a keepalive when the scenario allows it. One that fails gets no answer.
func (a *attachment) keepalive(r *controlpb.KeepAliveRequest) {
	c, k := a.node.cluster, &keepalive{KeepAliveRequest: r, node: a.node.index, stream: a}
	if !a.followed[r.Session] {
		a.followed[r.Session] = true
		go a.follow(&controlpb.AwaitViewRequest{Session: r.Session, IncrementalViews: r.IncrementalViews})
	}
	if c.receive(k) != nil {
		return
	}
	go func() {
		if view, err := c.acknowledge(a.ctx, k); err == nil {
			a.send(core.ReplicaMessage{View: view})
			a.send(core.ReplicaMessage{Ack: &core.Ack{Session: view.Session, Number: r.Number}})
		}
	}()
}

// follow sends the views of a session until it or the stream ends.
func (a *attachment) follow(r *controlpb.AwaitViewRequest) {
	c := a.node.cluster
	for {
		view, err := c.nextView(a.ctx, a.node.index, r)
		if errors.Is(err, errSessionEnded) {
			view = &core.View{Session: core.SessionID(r.Session)}
			c.read(func() { view.Revision = c.revision })
		}
		if view == nil {
			return
		}
		a.send(core.ReplicaMessage{View: view})
		if !view.Live {
			return
		}
		r.ViewPosition = max(r.ViewPosition, view.Position)
	}
}
