package service_test

import (
	"crypto/tls"
	"log/slog"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
)

// site serves gRPC over TLS for a registry to which the test writes.
type site struct {
	apitest.PKI
	t       *testing.T
	node    *apitest.Node
	metrics *telemetry.Metrics
	server  *service.Server
	address string
}

// newSite serves a node on a network in memory. change may adjust the options before.
func newSite(t *testing.T, change ...func(*service.Options)) *site {
	t.Helper()
	st := &site{PKI: apitest.NewPKI(t), t: t, node: apitest.New(t)}
	st.metrics = telemetry.NewMetrics(telemetry.Options{Logger: slog.New(slog.DiscardHandler), View: st.node.View})
	o := service.Options{Source: st.node, Gate: apitest.NewGate(t, access.Options{}, apitest.Plenty), Metrics: st.metrics, Health: st.metrics.Health(),
		MaxStreams: 8, WriteTimeout: time.Minute, Heartbeat: time.Minute, Window: time.Second}
	for _, f := range change {
		f(&o)
	}
	st.server = service.New(o)
	st.address = st.ServeGRPC(st.server, "node-1")
	var watching sync.WaitGroup
	watching.Go(func() { st.server.WatchHealth(t.Context()) })
	t.Cleanup(watching.Wait)
	return st
}

func (st *site) dial(certs ...tls.Certificate) *grpc.ClientConn {
	return st.DialGRPC(st.address, certs)
}

func (st *site) readerCert() tls.Certificate {
	return st.Pair(st.Authority.IssueClient(transport.RoleRead))
}
