package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core"
)

// Run campaigns for the scopes until ctx ends, and calls f for each scope that this process wins. It is
// [client.Client.Run], with the same guarantees. When the node stops, the context of f ends, and Run returns an error
// that wraps [ErrStopped] and [Node.Err].
func (n *Node) Run(ctx context.Context, scopes []client.Scope, f func(ctx context.Context, t client.Token) error) error {
	if n.config.Enabled && n.config.Limits.SessionsPerMember < 2 && n.local.client.MemberID() == n.config.NodeID {
		return errors.New("limits.sessionsPerMember is 1, and the node itself has the only session of its id; raise the limit, or set a MemberID with node.WithMember")
	}
	err := n.local.client.Run(ctx, scopes, f)
	if errors.Is(err, client.ErrClosed) && n.stopping.Err() != nil {
		return fmt.Errorf("%w: %w", err, n.stopError())
	}
	return err
}

// Events yields changes of leadership until ctx ends or the node stops. It is [client.Client.Events].
func (n *Node) Events(ctx context.Context, w client.Watch) iter.Seq2[client.Event, error] {
	return n.local.client.Events(ctx, w)
}

// Client returns the SDK client behind [Node.Run]. It calls this node in memory, without a socket or a certificate. It
// may lead every scope and has the administrator's role. The node closes it.
func (n *Node) Client() *client.Client { return n.local.client }

// localAPI serves the public API to the embedding process over in-memory connections.
type localAPI struct {
	listener *bufconn.Listener
	server   *grpc.Server
	client   *client.Client
}

const (
	localEndpoint    = "in-process:0"
	localBufferBytes = 64 << 10
)

func (n *Node) openLocalAPI() (err error) {
	l := &localAPI{listener: bufconn.Listen(localBufferBytes)}
	o := n.memberOptions()
	o.Dial = l.dial
	if l.client, err = client.New(o); err != nil {
		return fmt.Errorf("node.WithMember: %w", err)
	}
	caller := access.Caller{
		Name: "node/" + n.config.NodeID, Key: "in-process", InProcess: true, Role: access.RoleAdmin,
		Member: o.MemberID, Grants: []access.Grant{{ID: access.EveryScope, Assigns: []string{access.EveryScope}, MaxPriority: core.MaxPriority}},
	}
	// The API registers every method as a stream, so this covers unary calls too.
	identify := grpc.StreamInterceptor(func(server any, s grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		return handle(server, &localStream{s, access.WithCaller(s.Context(), caller)})
	})
	l.server = grpc.NewServer(append(n.front.api.ServerOptions(), identify, grpc.WaitForHandlers(true))...)
	n.front.api.Register(l.server)
	n.local = l
	return nil
}

func (n *Node) memberOptions() client.Options {
	c, o := n.config, n.env.Member
	o.Endpoints, o.OnlyEndpoints, o.Cluster, o.TLS, o.Bearer = []string{localEndpoint}, true, c.ClusterID, transport.Files{}, nil
	o.MemberID, o.Weight, o.Logger = cmp.Or(o.MemberID, c.NodeID), cmp.Or(o.Weight, c.Weight), cmp.Or(o.Logger, n.logger)
	o.TTL, o.ClockDrift = cmp.Or(o.TTL, c.LeaseDuration), cmp.Or(o.ClockDrift, c.ClockDrift)
	o.Witness = n.exit.socket
	if o.Labels == nil {
		o.Labels = c.Labels
	}
	if o.Clock == nil {
		o.Clock = n.env.Machine.Clock()
	}
	return o
}

func (l *localAPI) serve() {
	_ = l.server.Serve(l.listener) // an in-memory listener fails only when the server is stopped
}

func (l *localAPI) dial(endpoint string) (client.Conn, error) {
	return grpc.NewClient("passthrough:///"+endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.listener.DialContext(ctx) }))
}

// localStream is a stream whose context names the embedding process as the caller.
type localStream struct {
	grpc.ServerStream
	ctx context.Context
}

func (s *localStream) Context() context.Context { return s.ctx }
