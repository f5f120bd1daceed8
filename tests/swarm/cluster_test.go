package swarm

import (
	"cmp"
	"context"
	"crypto/tls"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

// clusterBackend connects every process to three nodes.
type clusterBackend struct {
	*testcluster.Cluster
	w            *world
	certificates sync.Map                      // tls.Certificate, by member
	credentials  func(*proc) []grpc.DialOption // replaces those; may be nil
}

func newClusterBackend(w *world, o testcluster.Options) *clusterBackend {
	b := &clusterBackend{Cluster: testcluster.Start(w.t, o), w: w}
	b.certificates.Store(operatorID, testcluster.Certificate(b.Authority.IssueClient(transport.RoleAdmin)))
	w.began = time.Now()
	return b
}

func (b *clusterBackend) certificate(member string) tls.Certificate {
	found, ok := b.certificates.Load(member)
	if !ok {
		found, _ = b.certificates.LoadOrStore(member, testcluster.Certificate(b.Authority.IssueMember(member)))
	}
	return found.(tls.Certificate)
}

func (b *clusterBackend) attach(p *proc) {
	config := b.ClientTLS(b.certificate(p.member))
	config.CurvePreferences = []tls.CurveID{tls.X25519} // the cheapest
	dial := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := b.Dial(ctx, p.name, address)
		if err == nil {
			p.costs.connected()
		}
		if err != nil || p.roundTrip == 0 {
			return conn, err
		}
		return delayWrites(conn, p.roundTrip), nil
	})
	options := []grpc.DialOption{grpc.WithTransportCredentials(credentials.NewTLS(config)), dial}
	if b.credentials != nil {
		options = append(b.credentials(p), dial)
	}
	options = append(options, grpc.WithStatsHandler(&p.costs))
	p.connect = func(o client.Options) (*client.Client, error) {
		o.Cluster, o.Dial = testcluster.ID, func(endpoint string) (client.Conn, error) {
			return grpc.NewClient("passthrough:///"+endpoint, options...)
		}
		for _, n := range b.Nodes {
			o.Endpoints = append(o.Endpoints, n.Address())
		}
		return client.New(o)
	}
	p.meshRun = func(_ *meshrun.Run, o client.Options) (*client.Client, error) { return p.connect(o) }
	p.sever = func(cut bool) {
		if cut {
			b.Cut(p.name)
		} else {
			b.Heal(p.name)
		}
	}
}

func (b *clusterBackend) disturb(r *rand.Rand, kind feature) {
	w, node := b.w, oneOf(r, b.Nodes...).Name
	node = cmp.Or(oneOf(r, b.Registrar(), node), node)
	switch kind {
	case withRestarts:
		defer w.disturbs(trouble{}, "all nodes lose power")()
		b.Restart("node-1", "node-2", "node-3")
	case withQuickRestarts:
		defer w.disturbs(trouble{brief: w.ttl >= 4*time.Second}, "%s loses power", node)()
		b.Restart(node)
	case withBlips:
		defer w.disturbs(trouble{brief: true}, "%s is cut off briefly", node)()
		b.Cut(node)
		time.Sleep(upTo(r, w.ttl/8))
		b.Heal(node)
	default:
		nodes := oneOf(r, []string{node}, []string{"node-1", "node-2"})
		defer w.disturbs(trouble{}, "%v are cut off", nodes)()
		for _, n := range nodes {
			oneOf(r, b.Cut, b.Mute)(n)
			defer b.Heal(n)
		}
		time.Sleep(upTo(r, 15*time.Second))
	}
}

func (b *clusterBackend) stayAway(d time.Duration) {
	for _, n := range b.Nodes {
		b.Cut(n.Name)
		defer b.Heal(n.Name)
	}
	time.Sleep(d)
	b.Restart("node-1", "node-2", "node-3")
}

// delayedConn adds to a connection's round trip.
type delayedConn struct {
	net.Conn
	delay time.Duration

	mu   sync.Mutex
	last chan struct{} // closed when the latest write has been passed on
}

func delayWrites(conn net.Conn, delay time.Duration) net.Conn {
	c := &delayedConn{Conn: conn, delay: delay, last: make(chan struct{})}
	close(c.last)
	return c
}

func (c *delayedConn) Write(data []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	data, before, done := slices.Clone(data), c.last, make(chan struct{})
	c.last = done
	time.AfterFunc(c.delay, func() {
		defer close(done)
		<-before
		_, _ = c.Conn.Write(data) // the reader notices a closed connection
	})
	return len(data), nil
}
