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
	"log/slog"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

// Cluster is three nodes that run on the machines node-1, node-2 and node-3. Call its methods from the goroutine
// of the test, because they fail the test if they cannot succeed.
type Cluster struct {
	*Network
	inner *testcluster.Cluster
	t     testing.TB
}

// Options configures a [Cluster].
type Options struct {
	// Latency is the one-way delay between machines. The default is 1 ms.
	Latency time.Duration
	// Logger receives the logs of the nodes, and of members that have no logger of their own. By default they are
	// discarded.
	Logger *slog.Logger
}

// Start starts three nodes and returns when they are ready. It must be called within [testing/synctest.Test].
//
// The nodes use no gossip or HTTP/3, run no members of their own, and sign no tokens. Unlike those of a real cluster, their
// fencing tokens count from 1.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	inner := testcluster.Start(t, testcluster.Options{Latency: o.Latency, Logger: o.Logger, CountFromOne: true})
	return &Cluster{Network: &Network{links: inner.Network}, inner: inner, t: t}
}

// Restart cuts the power of the named nodes at the same moment, and starts them again. Data that was not synced to
// disk is lost.
func (c *Cluster) Restart(names ...string) {
	c.t.Helper()
	c.inner.Restart(names...)
}

// Registrar returns the name of the node that leads the cluster and is not cut off, or "" if there is none.
func (c *Cluster) Registrar() (name string) { return c.inner.Registrar() }
