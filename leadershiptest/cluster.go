// Package leadershiptest runs a whole cluster inside a test, so that you can test your leader election
// code against pauses, partitions and handovers. It starts its nodes as leaderd does, and uses the real
// API, gRPC, TLS and SDK, with an in-memory network and disks. It runs in the virtual time of
// [testing/synctest], where minutes pass in a fraction of a second.
//
// Virtual time stops while any goroutine computes or waits for a real socket or file. A test ends only
// when all its goroutines have exited, so yours must exit when the test's context ends. Everything
// that this package starts is stopped with the test.
package leadershiptest

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

const clusterID = "virtual"

// Cluster is three nodes that run on the machines node-1, node-2 and node-3. Call its methods from the goroutine
// of the test, because they fail the test if they cannot succeed.
type Cluster struct {
	*Network
	nodes     []*machine
	t         testing.TB
	authority *transport.Authority
	logger    *slog.Logger
	clocks    sync.Map       // of members: *clock, by machine
	operator  *client.Client // on a machine that nothing happens to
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
//
// The nodes use no gossip or HTTP/3, run no members of their own, and sign no tokens.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	return startForming(t, o, 0)
}

// startForming is Start with a value for the setting formationMembers.
func startForming(t testing.TB, o Options, members uint32) *Cluster {
	t.Helper()
	synctest.Wait() // panics outside a bubble, and says so
	c := &Cluster{t: t, Network: newNetwork(cmp.Or(o.Latency, time.Millisecond)), logger: cmp.Or(o.Logger, slog.New(slog.DiscardHandler))}
	t.Cleanup(c.end)
	c.authority = must(transport.NewAuthority(clusterID))
	for _, name := range []string{"node-1", "node-2", "node-3"} {
		c.nodes = append(c.nodes, &machine{Name: name, cluster: c, disk: disk{syncs: time.Millisecond}})
	}
	dir := t.TempDir()
	t.Cleanup(func() { powerOff(c.nodes) })
	for _, n := range c.nodes {
		n.configure(dir)
		n.config.FormationMembers = members
		n.start()
	}
	c.operator = c.connect("", pair(c.authority.IssueClient(transport.RoleAdmin)), client.Options{Clock: &clock{}})
	c.await("a registrar", func() bool { return c.Registrar() != "" })
	return c
}

// Restart cuts the power of the named nodes at the same moment, and starts them again. Data that was not synced to
// disk is lost.
func (c *Cluster) Restart(names ...string) {
	c.t.Helper()
	nodes := slices.DeleteFunc(slices.Clone(c.nodes), func(n *machine) bool { return !slices.Contains(names, n.Name) })
	if len(nodes) != len(names) {
		c.t.Fatalf("leadershiptest: Restart%q: unknown or repeated node; the nodes are node-1, node-2 and node-3", names)
	}
	powerOff(nodes)
	for _, n := range nodes {
		n.start()
	}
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
