package conform

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"google.golang.org/grpc"
	grpctls "google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	nodeCount  = 3
	loopback   = "127.0.0.1"
	maxRequest = 64 << 10 // bytes
)

// fault is the way in which a node has failed.
type fault int

const (
	healthy     fault = iota
	crashed           // its connections are closed, and new ones are refused
	unavailable       // it sends a shutdown notice on streams, and answers calls with 503
	silent            // it accepts calls and answers none
)

// node serves the calls of a member from a scripted cluster.
type node struct {
	controlpb.UnimplementedLeadershipMemberServiceServer
	controlpb.UnimplementedLeadershipViewServiceServer
	controlpb.UnimplementedLeadershipRegistryServiceServer
	controlpb.UnimplementedLeadershipRunServiceServer
	controlpb.UnimplementedLeadershipWaitServiceServer
	controlpb.UnimplementedLeadershipJobServiceServer
	controlpb.UnimplementedLeadershipJobKeyServiceServer
	cluster                  *cluster
	keys                     *credentials
	index                    int
	httpAddress, grpcAddress string
	http                     *http.Server
	grpc                     *grpc.Server
}

func startNodes(on Machine, c *cluster, keys *credentials) (nodes []*node, err error) {
	for i := range nodeCount {
		n := &node{cluster: c, keys: keys, index: i}
		if err := n.start(on, n.tlsConfig()); err != nil {
			stopNodes(nodes)
			return nil, err
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

func stopNodes(nodes []*node) {
	for _, n := range nodes {
		n.stop()
	}
}

func (n *node) start(on Machine, config *tls.Config) error {
	forHTTP, err := on.Listen()
	if err != nil {
		return err
	}
	forGRPC, err := on.Listen()
	if err != nil {
		return errors.Join(err, forHTTP.Close())
	}
	n.httpAddress, n.grpcAddress = forHTTP.Addr().String(), forGRPC.Addr().String()
	n.http = &http.Server{Handler: n.routes(), TLSConfig: config.Clone(), ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)}
	n.grpc = grpc.NewServer(grpc.Creds(grpctls.NewTLS(config)), grpc.MaxRecvMsgSize(maxRequest), grpc.UnaryInterceptor(n.intercept))
	controlpb.RegisterLeadershipMemberServiceServer(n.grpc, n)
	controlpb.RegisterLeadershipViewServiceServer(n.grpc, n)
	controlpb.RegisterLeadershipRegistryServiceServer(n.grpc, n)
	controlpb.RegisterLeadershipRunServiceServer(n.grpc, n)
	controlpb.RegisterLeadershipWaitServiceServer(n.grpc, n)
	controlpb.RegisterLeadershipJobServiceServer(n.grpc, n)
	controlpb.RegisterLeadershipJobKeyServiceServer(n.grpc, n)
	go func() { _ = n.http.ServeTLS(forHTTP, "", "") }()
	go func() { _ = n.grpc.Serve(forGRPC) }()
	return nil
}

func (n *node) stop() {
	_ = n.http.Close()
	n.grpc.Stop()
}

// admit lets a call pass, unless the node has failed or the caller's certificate has expired.
func (n *node) admit(ctx context.Context) error {
	c, err := n.cluster, error(errUnavailable)
	c.await(ctx, func() bool {
		if c.faults[n.index] == healthy {
			err = n.authenticate(connectionOf(ctx))
		}
		return c.faults[n.index] != silent
	})
	return err
}

// execute applies a command, unless its conversion from a request has failed.
func (n *node) execute(command *logpb.Command, err error) (*core.Result, error) {
	if err != nil {
		return nil, err
	}
	return n.cluster.execute(command)
}

func (n *node) lease() (lease time.Duration) {
	n.cluster.read(func() { lease = n.cluster.lease() })
	return lease
}

func (n *node) OpenSession(_ context.Context, r *controlpb.OpenSessionRequest) (*controlpb.OpenSessionResponse, error) {
	result, err := n.execute(wire.OpenSessionCommand(r))
	var opened *controlpb.OpenSessionResponse
	n.cluster.read(func() { opened = n.cluster.openResponse(result) })
	return opened, err
}

// openResponse describes a new session. It needs the lock.
func (c *cluster) openResponse(result *core.Result) *controlpb.OpenSessionResponse {
	return &controlpb.OpenSessionResponse{Session: result.GetSession(), Revision: result.GetRevision(), Ttl: durationpb.New(c.sessionTTL()),
		Lease: durationpb.New(c.lease()), KeepaliveInterval: durationpb.New(core.KeepaliveInterval(c.ttl))}
}

func (n *node) CloseSession(_ context.Context, r *controlpb.CloseSessionRequest) (*controlpb.CloseSessionResponse, error) {
	result, err := n.execute(wire.CloseSessionCommand(r))
	return &controlpb.CloseSessionResponse{Revision: result.GetRevision()}, err
}

func (n *node) Stand(_ context.Context, r *controlpb.StandRequest) (*controlpb.StandResponse, error) {
	result, err := n.execute(wire.StandCommand(r))
	return &controlpb.StandResponse{Revision: result.GetRevision()}, err
}

func (n *node) Withdraw(_ context.Context, r *controlpb.WithdrawRequest) (*controlpb.WithdrawResponse, error) {
	result, err := n.execute(wire.WithdrawCommand(r))
	return &controlpb.WithdrawResponse{Revision: result.GetRevision()}, err
}

func (n *node) Resign(_ context.Context, r *controlpb.ResignRequest) (*controlpb.ResignResponse, error) {
	result, err := n.execute(wire.ResignCommand(r))
	return &controlpb.ResignResponse{Revision: result.GetRevision()}, err
}

// DeclareScopes succeeds, because the suite's only scope always exists.
func (n *node) DeclareScopes(context.Context, *controlpb.DeclareScopesRequest) (*controlpb.DeclareScopesResponse, error) {
	return &controlpb.DeclareScopesResponse{Revision: firstRevision}, nil
}

func (n *node) KeepAlive(ctx context.Context, r *controlpb.KeepAliveRequest) (*controlpb.KeepAliveResponse, error) {
	if _, err := wire.KeepaliveOf(r); err != nil {
		return nil, err
	}
	k := &keepalive{KeepAliveRequest: r, node: n.index}
	if err := n.cluster.receive(k); err != nil {
		return nil, err
	}
	view, err := n.cluster.acknowledge(ctx, k)
	if err != nil {
		return nil, err
	}
	return &controlpb.KeepAliveResponse{Session: r.Session, Number: r.Number, Lease: durationpb.New(n.lease()),
		View: wire.SessionViewProto(view)}, nil
}

func (n *node) AwaitView(ctx context.Context, r *controlpb.AwaitViewRequest) (*controlpb.AwaitViewResponse, error) {
	if err := wire.CheckAwaitView(r); err != nil {
		return nil, err
	}
	waiting, stop := context.WithTimeout(ctx, min(r.Wait.AsDuration(), core.DefaultMaxElectionWindow))
	defer stop()
	view, err := n.cluster.nextView(waiting, n.index, r)
	if view == nil {
		return &controlpb.AwaitViewResponse{}, errors.Join(err, n.admit(ctx))
	}
	return &controlpb.AwaitViewResponse{View: wire.SessionViewProto(view)}, nil
}
