package service_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const cluster = "demo"

// forgetful is a log that keeps nothing: no host of these tests restarts.
type forgetful struct{}

func (forgetful) Persist(log.Batch) error { return nil }

func (forgetful) Prepare(*raftpb.Snapshot) error { return nil }

// world is a cluster of one process whose nodes serve gRPC over TLS.
type world struct {
	apitest.PKI
	t     *testing.T
	nodes []*node

	mu    sync.Mutex
	hosts map[core.NodeID]*host.Host
	down  map[core.NodeID]bool
}

type node struct {
	*host.Host
	world   *world
	id      core.NodeID
	service *service.Server
	address string
}

// settings are what a test may change before the nodes start.
type settings struct {
	options *service.Options
	access  *access.Options
	limits  *access.Limits
}

func newWorld(t *testing.T, n int, edit ...func(settings)) *world {
	t.Helper()
	w := &world{PKI: apitest.NewPKI(t), t: t, hosts: map[core.NodeID]*host.Host{}, down: map[core.NodeID]bool{}}
	var voters []core.NodeID
	for i := range n {
		voters = append(voters, core.NodeID(i+1))
	}
	for _, id := range voters {
		w.start(id, voters, edit)
	}
	poll.Until(w.t, "the nodes serve", func() bool {
		for _, n := range w.nodes {
			if !n.ready() {
				return false
			}
		}
		return true
	})
	return w
}

func (n *node) ready() (ready bool) {
	n.View(func(_ *registry.Registry, s replica.Status) { ready = s.Ready })
	return ready
}

// sessionState is a session in a node's registry.
type sessionState struct {
	status registry.SessionStatus
	live   bool
}

func (n *node) session(id uint64) (s sessionState) {
	n.View(func(g *registry.Registry, _ replica.Status) { s.status, s.live = g.Session(core.SessionID(id)) })
	return s
}

func (w *world) send(messages []log.Message) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range messages {
		if h := w.hosts[m.To]; h != nil && !w.down[m.From] && !w.down[m.To] {
			h.Deliver(m)
		}
	}
}

// cut takes a node off the network of the nodes.
func (w *world) cut(id core.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.down[id] = true
}

// heal undoes cut.
func (w *world) heal(id core.NodeID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.down, id)
}

func (w *world) start(id core.NodeID, voters []core.NodeID, edit []func(settings)) {
	t := w.t
	t.Helper()
	h, err := host.New(host.Options{Log: forgetful{}, Clock: virtual.Clock[core.Time]{}, Send: w.send, Core: log.Config{ID: id, Voters: voters, ClusterID: cluster, CountFromOne: true,
		ElectionTimeout: 300 * time.Millisecond, HeartbeatInterval: 50 * time.Millisecond, RebalanceInterval: -1, MaxElectionWindow: 3 * time.Second}})
	if err != nil {
		t.Fatal(err)
	}
	w.mu.Lock()
	w.hosts[id] = h
	w.mu.Unlock()
	n := &node{Host: h, world: w, id: id}
	o := service.Options{Source: h, Attach: func(d func(core.ReplicaMessage)) (service.Attachment, error) { return h.Attach(d) },
		Cluster: cluster, NodeID: fmt.Sprintf("node-%d", id), Reserved: []string{"node-1", "node-2", "node-3"}, SessionsPerMember: 4,
		Window: 3 * time.Second, WriteTimeout: 5 * time.Second, Logger: slog.New(slog.DiscardHandler),
		Others: func() []string { return []string{"127.0.0.1:1"} }, Heartbeat: time.Second}
	a := access.Options{Cluster: cluster, Entries: []access.Entry{
		{Match: "spiffe://demo/member/worker-*", Grants: []access.Grant{{Kind: "custom"}, {Kind: "shard", Namespace: "ns"}, {ID: "job"}}, MaxPriority: 10},
		{Match: "spiffe://demo/member/all", Grants: []access.Grant{{ID: access.EveryScope}}, MaxPriority: core.MaxPriority},
	}}
	l := access.Limits{RequestsPerSecond: 1000, Burst: 2000, StreamsPerCaller: 100, SessionsPerMember: 100}
	for _, f := range edit {
		f(settings{&o, &a, &l})
	}
	o.Gate = apitest.NewGate(t, a, l)
	n.service = service.New(o)
	ctx, stop := context.WithCancel(context.Background())
	ran := make(chan struct{})
	go func() {
		defer close(ran)
		_ = h.Run(ctx)
	}()
	t.Cleanup(func() {
		stop()
		<-ran
	})
	n.address = w.ServeGRPC(n.service, o.NodeID)
	w.nodes = append(w.nodes, n)
}

// caller is a connection to one node with one certificate.
type caller struct {
	controlpb.LeadershipMemberServiceClient
	registry controlpb.LeadershipRegistryServiceClient
	mesh     controlpb.LeadershipMeshServiceClient
	conn     *grpc.ClientConn
	node     *node
}

func (n *node) dial(certs ...tls.Certificate) *caller {
	conn := n.world.DialGRPC(n.address, certs)
	return &caller{controlpb.NewLeadershipMemberServiceClient(conn), controlpb.NewLeadershipRegistryServiceClient(conn), controlpb.NewLeadershipMeshServiceClient(conn), conn, n}
}

func (n *node) member(id string) *caller {
	n.world.t.Helper()
	return n.dial(n.world.Pair(n.world.Authority.IssueMember(id)))
}

func (n *node) client(role transport.Role) *caller {
	n.world.t.Helper()
	return n.dial(n.world.Pair(n.world.Authority.IssueClient(role)))
}

// ctx ends what hangs.
func (w *world) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	w.t.Cleanup(cancel)
	return ctx
}

func (w *world) declare(scopes ...string) {
	w.t.Helper()
	r := &controlpb.DeclareScopesRequest{}
	for _, id := range scopes {
		r.Scopes = append(r.Scopes, &controlpb.ScopeSpec{Id: id})
	}
	if _, err := w.nodes[0].client(transport.RoleAdmin).registry.DeclareScopes(w.ctx(), r); err != nil {
		w.t.Fatal(err)
	}
}

// open opens a session that stands for one scope, and lasts.
func (c *caller) open(member, scope string) uint64 {
	t := c.node.world.t
	t.Helper()
	r, err := c.OpenSession(c.node.world.ctx(), openRequest(member, scope))
	if err != nil {
		t.Fatal(err)
	}
	return r.Session
}

func openRequest(member, scope string) *controlpb.OpenSessionRequest {
	return &controlpb.OpenSessionRequest{MemberId: member, Ttl: durationpb.New(time.Minute),
		Stands: []*controlpb.Wish{{Selector: &controlpb.Selector{Id: scope}, Priority: 1}}}
}

// refused checks a status and the core code in it.
func refused(t *testing.T, label string, err error, code codes.Code, reason string) {
	t.Helper()
	st := status.Convert(err)
	have := ""
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			have = info.Reason
		}
	}
	if st.Code() != code || have != reason {
		t.Errorf("%s: have %v (%s), want %v (%s)", label, err, have, code, reason)
	}
}

// fakeSigner writes claims down.
type fakeSigner struct{}

func (fakeSigner) Sign(t core.Token) (string, error) {
	return fmt.Sprintf("%s/%s/%d/%d/%d", t.LeaderID, t.Scope, t.Term, t.Fence, t.Session), nil
}

func (fakeSigner) Life() time.Duration { return time.Hour }
