package witness

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// firstStandbyAfter lets members connect first when many machines start together.
	firstStandbyAfter = 3 * time.Second
	// checkStandbyEvery is shorter than the time after which a node closes an unused connection.
	checkStandbyEvery = 30 * time.Second
)

// Standby reports over a connection that it has opened in advance, which saves the TCP and TLS handshakes. If that
// connection is missing, broken or slow, it reports as [Cluster.Report] does.
type Standby struct {
	// Cluster returns where to report now.
	Cluster func() Cluster

	open atomic.Pointer[standbyConnection]
}

type standbyConnection struct {
	*transport.Channel
	endpoint, ca string
}

// belongsTo reports whether there is a connection, and it leads to one of the cluster's nodes.
func (c *standbyConnection) belongsTo(cluster Cluster) bool {
	return c != nil && c.ca == cluster.CA && slices.Contains(cluster.Endpoints, c.endpoint)
}

// Report reveals a key to the cluster, and returns the sessions that ended.
func (s *Standby) Report(ctx context.Context, key Key) ([]uint64, error) {
	return firstAnswer(ctx, s.calls(key))
}

func (s *Standby) calls(key Key) []call {
	cluster := s.Cluster()
	calls := cluster.calls(key)
	if open := s.open.Load(); open.belongsTo(cluster) {
		calls = slices.Insert(calls, 0, func(ctx context.Context) answer { return reportOver(ctx, open.Channel, open.endpoint, key) })
	}
	return calls
}

// Run keeps a connection to a random node until ctx ends.
func (s *Standby) Run(ctx context.Context) {
	defer s.replace(nil)
	resolve.Prefetch(s.Cluster().Endpoints...)
	for pause := firstStandbyAfter; backoff.Sleep(ctx, backoff.Jitter(pause)); pause = checkStandbyEvery {
		s.refresh(ctx)
	}
}

// refresh keeps the connection if it works, and otherwise tries one node.
func (s *Standby) refresh(ctx context.Context) {
	cluster := s.Cluster()
	resolve.Prefetch(cluster.Endpoints...) // a report may need any node
	if open := s.open.Load(); open.belongsTo(cluster) && open.works(ctx) {
		return
	}
	s.replace(nil)
	if len(cluster.Endpoints) == 0 {
		return
	}
	endpoint := cluster.Endpoints[rand.N(len(cluster.Endpoints))]
	channel, err := cluster.connect(endpoint)
	if err != nil {
		return // a report would fail for the same reason, and log it
	}
	if next := (&standbyConnection{channel, endpoint, cluster.CA}); next.works(ctx) {
		s.replace(next)
	} else {
		_ = next.Close()
	}
}

// works reports a key that no session has.
func (c *standbyConnection) works(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, reportWithin)
	defer cancel()
	_, err := controlpb.NewLeadershipWitnessServiceClient(c.Channel).ReportExit(ctx, &controlpb.ReportExitRequest{Key: string(NewKey())})
	return err == nil
}

func (s *Standby) replace(next *standbyConnection) {
	if previous := s.open.Swap(next); previous != nil {
		_ = previous.Close() // a report in progress continues on a new connection
	}
}
