// Package leadershiptest runs a whole cluster inside a test, so that you can test your leader election
// code against pauses, partitions and handovers. It uses the real nodes, API, gRPC, TLS and SDK, with
// an in-memory network and disks. It runs in the virtual time of [testing/synctest], where minutes pass
// in a fraction of a second.
//
// Virtual time stops while any goroutine computes or waits for a real socket or file. A test ends only
// when all its goroutines have exited, so yours must exit when the test's context ends. Everything
// that this package starts is stopped with the test.
package leadershiptest

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/adapters/api"
	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

const (
	clusterID         = "virtual"
	sessionsPerMember = 4
)

// Cluster is three nodes that run on the machines node-1, node-2 and node-3. Call its methods from the goroutine
// of the test, because they fail the test if they cannot succeed.
type Cluster struct {
	*Network
	nodes     []*node
	t         testing.TB
	authority *transport.Authority
	logger    *slog.Logger
	clocks    sync.Map       // of members: *clock, by machine
	operator  *client.Client // on a machine that nothing happens to
}

// node is all of leaderd but its disk, its sockets and its gossip.
type node struct {
	Name string
	id   core.NodeID
	disk disk

	mu   sync.Mutex
	host *host.Host
	api  *api.Server
	auth *access.Authenticator
	stop func()
}

// Host is the node's present process.
func (n *node) Host() *host.Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.host
}

// Options configures a [Cluster].
type Options struct {
	// Latency is the one-way delay between machines. The default is 1 ms.
	Latency time.Duration
	// Logger receives the logs of the nodes, and of members that have no logger of their own. By default they are
	// discarded.
	Logger *slog.Logger
}

// Start starts three nodes and returns when they are ready. It must be called within [synctest.Test].
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	synctest.Wait() // panics outside a bubble, and says so
	c := &Cluster{t: t, Network: newNetwork(cmp.Or(o.Latency, time.Millisecond)), logger: cmp.Or(o.Logger, slog.New(slog.DiscardHandler))}
	t.Cleanup(c.end)
	c.authority = must(transport.NewAuthority(clusterID))
	for id := core.NodeID(1); id <= 3; id++ {
		c.nodes = append(c.nodes, &node{Name: fmt.Sprintf("node-%d", id), id: id, disk: disk{syncs: time.Millisecond}})
	}
	for _, n := range c.nodes {
		c.start(n)
		t.Cleanup(func() { n.stop() })
	}
	c.operator = c.connect("", pair(c.authority.IssueClient(transport.RoleAdmin)), client.Options{Clock: &clock{}})
	c.await("a registrar", func() bool { return c.Registrar() != "" })
	return c
}

// Restart cuts the power of the named nodes at the same moment, and starts them again. Data that was not synced to
// disk is lost.
func (c *Cluster) Restart(names ...string) {
	c.t.Helper()
	nodes := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return !slices.Contains(names, n.Name) })
	if len(nodes) != len(names) {
		c.t.Fatalf("leadershiptest: Restart%q: unknown or repeated node; the nodes are node-1, node-2 and node-3", names)
	}
	for _, n := range nodes {
		n.disk.powerFails()
	}
	for _, n := range nodes {
		n.stop()
	}
	for _, n := range nodes {
		c.start(n)
	}
}

func (n *node) address() string { return n.Name + ":7412" }

// start runs a process of the node with what its disk holds.
func (c *Cluster) start(n *node) {
	var voters []core.NodeID
	for _, v := range c.nodes {
		voters = append(voters, v.id)
	}
	logger := c.logger.With("node", n.Name)
	life, boot := n.disk.start()
	h := must(host.New(host.Options{Log: life, Boot: boot, Send: c.send, Clock: &clock{}, Logger: logger,
		Core: log.Config{ID: n.id, Voters: voters, ClusterID: clusterID}}))
	limiter := must(access.NewLimiter(access.Limits{RequestsPerSecond: 200, Burst: 400, StreamsPerCaller: 128, SessionsPerMember: sessionsPerMember}))
	members := access.Entry{Match: "spiffe://" + clusterID + "/member/*", Grants: []access.Grant{{ID: access.EveryScope}}, MaxPriority: core.MaxPriority}
	gate := access.Gate{Limiter: limiter, Authenticator: must(access.New(access.Options{Cluster: clusterID, Entries: []access.Entry{members}}))}
	server := api.New(api.Options{Source: h, Attach: func(deliver func(core.ReplicaMessage)) (api.Attachment, error) { return h.Attach(deliver) },
		Gate: gate, Cluster: clusterID, NodeID: n.Name, SessionsPerMember: sessionsPerMember, MaxStreams: 1000, Logger: logger})
	front := grpc.NewServer(append(server.ServerOptions(), grpc.Creds(credentials.NewTLS(c.serverTLS(n))))...)
	server.Register(front)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = h.Run(ctx) })
	running.Go(func() { server.WatchHealth(ctx) })
	running.Go(func() { _ = front.Serve(c.Listen(n.address())) })
	n.mu.Lock()
	defer n.mu.Unlock()
	n.host, n.api, n.auth, n.stop = h, server, gate.Authenticator, func() {
		front.Stop()
		cancel()
		running.Wait()
	}
}

// send carries messages between nodes. What meets a cut is lost.
func (c *Cluster) send(messages []log.Message) {
	time.AfterFunc(c.latency, func() {
		for _, m := range messages {
			if from, to := c.nodes[m.From-1], c.nodes[m.To-1]; c.between(from.Name, to.Name) == nil {
				to.Host().Deliver(m)
			}
		}
	})
}

// Registrar returns the name of the node that leads the cluster and is not cut off, or "" if there is none.
func (c *Cluster) Registrar() (name string) {
	for _, n := range c.nodes {
		n.Host().View(func(_ *registry.Registry, s replica.Status) {
			if s.TermOpen && c.between(n.Name, n.Name) == nil {
				name = n.Name
			}
		})
	}
	return name
}

func (c *Cluster) serverTLS(n *node) *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{pair(c.authority.IssueNode(n.Name, n.Name))},
		ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: c.roots(), MinVersion: tls.VersionTLS13}
}

func (c *Cluster) clientTLS(cert tls.Certificate) *tls.Config {
	return &tls.Config{RootCAs: c.roots(), Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13}
}

func (c *Cluster) roots() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(c.authority.CertPEM())
	return pool
}

func pair(p transport.Pair, err error) tls.Certificate {
	if err != nil {
		panic(err)
	}
	return must(tls.X509KeyPair(p.Cert, p.Key))
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
