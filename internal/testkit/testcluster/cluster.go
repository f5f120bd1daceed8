// Package testcluster runs three real nodes in virtual time, on a network and disks in memory. Package leadershiptest offers
// it to users, so its messages carry that name. Our own tests also reach into the nodes.
package testcluster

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

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/node"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// ID is the id of every cluster.
	ID = "virtual"
	// Patience bounds every wait, in virtual time.
	Patience = 5 * time.Minute
)

// Options configures a [Cluster].
type Options struct {
	Latency          time.Duration // one way; the default is 1 ms
	Logger           *slog.Logger  // by default, logs are discarded
	FormationMembers uint32        // the setting formationMembers
	CountFromOne     bool          // the first fencing token is 1; otherwise it comes from the clock, as in production

	Configure func(*config.Config) // changes the settings of each node; may be nil
	OpenStore node.OpenStore       // needed if Configure chooses an external store

	Backup func(ctx context.Context, node string) error // needed if Configure sets backup
	// BootstrapCheck is the function of [node.WithBootstrapCheck] for each node. It may be nil.
	BootstrapCheck func(node string) error
}

// Cluster is three nodes on the machines node-1, node-2 and node-3. Its methods fail the test if they cannot succeed.
type Cluster struct {
	*virtual.Network
	Options
	Nodes     []*Machine
	Authority *transport.Authority
	Operator  *client.Client // on a machine that nothing happens to

	t      testing.TB
	clocks sync.Map // of members: *Clock, by machine
}

// Start starts the nodes and returns when they are ready. It must be called within [synctest.Test].
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	synctest.Wait() // panics outside a bubble, and says so
	o.Latency, o.Logger = cmp.Or(o.Latency, time.Millisecond), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	c := &Cluster{t: t, Network: virtual.NewNetwork(o.Latency), Options: o}
	t.Cleanup(c.Close)
	c.Authority = must(transport.NewAuthority(ID))
	for _, name := range []string{"node-1", "node-2", "node-3"} {
		c.Nodes = append(c.Nodes, &Machine{Name: name, cluster: c, Disk: Disk{SyncTime: time.Millisecond}})
	}
	dir := t.TempDir()
	t.Cleanup(func() { PowerOff(c.Nodes) })
	for _, n := range c.Nodes {
		n.configure(dir)
		n.Config.FormationMembers = o.FormationMembers
		if o.Configure != nil {
			o.Configure(&n.Config)
		}
		n.Start()
	}
	c.Operator = c.Connect("", Certificate(c.Authority.IssueClient(transport.RoleAdmin)), client.Options{Clock: &Clock{}})
	c.Await("a registrar", func() bool { return c.Registrar() != "" })
	return c
}

// Restart cuts the power of the named nodes at the same moment, and starts them again. Data that was not synced to
// disk is lost.
func (c *Cluster) Restart(names ...string) {
	c.t.Helper()
	nodes := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Machine) bool { return !slices.Contains(names, n.Name) })
	if len(nodes) != len(names) {
		c.t.Fatalf("leadershiptest: Restart%q: unknown or repeated node; the nodes are node-1, node-2 and node-3", names)
	}
	PowerOff(nodes)
	for _, n := range nodes {
		n.Start()
	}
}

// Registrar returns the name of the node that leads the cluster and is not cut off, or "" if there is none.
func (c *Cluster) Registrar() (name string) {
	for _, n := range c.Nodes {
		n.Host().View(func(_ *registry.Registry, s replica.Status) {
			if s.TermOpen && c.Blocked(n.Name, n.Name) == nil {
				name = n.Name
			}
		})
	}
	return name
}

// Connect returns a client on a machine, which is closed with the test.
func (c *Cluster) Connect(machine string, cert tls.Certificate, o client.Options) *client.Client {
	c.t.Helper()
	proof := credentials.NewTLS(c.ClientTLS(cert))
	o.Dial = func(endpoint string) (client.Conn, error) {
		return grpc.NewClient("passthrough:///"+endpoint, grpc.WithTransportCredentials(proof), c.DialOption(machine))
	}
	o.Cluster, o.Endpoints, o.UnsignedTokens, o.Logger = ID, nil, true, cmp.Or(o.Logger, c.Logger.With("member", machine))
	if o.Labels == nil {
		o.Labels = map[string]string{} // host and pid would differ from run to run
	}
	for _, n := range c.Nodes {
		o.Endpoints = append(o.Endpoints, n.Address())
	}
	m, err := client.New(o)
	if err != nil {
		c.t.Fatalf("leadershiptest: %v", err)
	}
	c.t.Cleanup(func() { _ = m.Close() }) // it may be cut off
	return m
}

// Registry returns an administrator's API client.
func (c *Cluster) Registry() controlpb.LeadershipRegistryServiceClient {
	return controlpb.NewLeadershipRegistryServiceClient(c.Operator)
}

// Await advances time until a condition is met and all goroutines are blocked.
func (c *Cluster) Await(what string, met func() bool) {
	c.t.Helper()
	for began := time.Now(); !met(); time.Sleep(time.Millisecond + time.Since(began)/100) {
		if time.Since(began) > Patience {
			if machines := c.Interrupted(); len(machines) > 0 {
				what += fmt.Sprintf(", with %q cut off or muted", machines)
			}
			c.t.Fatalf("leadershiptest: waited %v for %s; set Options.Logger to see what happened", Patience, what)
		}
	}
	synctest.Wait()
}

// ClientTLS returns the TLS settings of a caller with a certificate.
func (c *Cluster) ClientTLS(cert tls.Certificate) *tls.Config {
	return &tls.Config{RootCAs: c.roots(), Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13}
}

func (c *Cluster) roots() *x509.CertPool {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(c.Authority.CertPEM())
	return pool
}

// Certificate parses what a [transport.Authority] has issued, and panics on an error.
func Certificate(p transport.Pair, err error) tls.Certificate {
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
