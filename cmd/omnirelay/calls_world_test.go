//go:build unix

package main_test

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/adapters/node/nodeenv"
	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/adapters/signing"
	"github.com/omnirelay/leadership/cmd/internal/anystore"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/api"
	"github.com/omnirelay/leadership/internal/server/inprocess"
	"github.com/omnirelay/leadership/internal/server/jobs"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/storage/auditdb"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// callerMember is the member that makes the calls. It is also an administrator.
const callerMember = "caller"

var silent = slog.New(slog.DiscardHandler)

// world is one registry in this process, on a node or on a copy in direct mode, with its API on loopback.
// Its methods fail the test if they cannot succeed.
type world struct {
	testing.TB
	mode string

	options service.Options // of the registry's API; reads of its Source are not timed
	metrics *telemetry.Metrics
	holds   holds

	conn  *grpc.ClientConn
	web   *httptest.Server
	flags []string // with which a command reaches the registry

	first       worker // it leads some scopes
	undo        []func()
	closers     []func()
	collectedAt uint64 // the bytes that had been allocated at the last collection
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (w *world) start() {
	c := config.Default()
	w.metrics = telemetry.NewMetrics(telemetry.Options{
		Logger: silent, LeaderSeries: c.Metrics.LeaderSeries, Direct: w.mode == directMode, Store: w.mode == directMode, Started: time.Now(),
		View: w.holds.timing(func(f func(*registry.Registry, replica.Status)) { w.options.Source.View(f) }),
	})
	if w.mode == directMode {
		w.startCopy()
	} else {
		w.startNode(c)
	}
	w.options.Gate.Limiter = must(access.NewLimiter(access.Limits{RequestsPerSecond: 1e6, Burst: 1e6, StreamsPerCaller: 100, SessionsPerMember: 100}))
	w.options.Window = time.Minute // a slow call is a result, and no failure
	w.await("a registrar", func(_ *registry.Registry, s replica.Status) bool { return s.Ready })
	w.serve()
}

// startNode runs a cluster of one node, with its log and its audit trail on disk.
func (w *world) startNode(c config.Config) {
	c.NodeID, c.ClusterID = "node-1", "calls"
	disk, boot, err := raftlog.Open(nodeenv.LogOptions(&c, w.TempDir()))
	if err != nil {
		w.Fatal(err)
	}
	w.atEnd(func() { _ = disk.Close() })
	h := must(host.New(host.Options{Log: disk, Boot: boot, OnRecords: w.metrics.Observe, Core: log.Config{
		ID: c.Replica(), Name: c.NodeID, ClusterID: c.ClusterID, Voters: []core.NodeID{c.Replica()}, SnapshotEntries: c.SnapshotEntries,
	}}))
	w.background(func(ctx context.Context) { _ = h.Run(ctx) }) // if it halts, the calls say so
	w.background(func(ctx context.Context) {
		disk.Trail().Run(ctx, auditdb.Sources{Recent: func(uint64, int) []*core.Record { return nil }, Peers: func() []auditdb.Peer { return nil }})
	})
	keys := filepath.Join(w.TempDir(), "keys")
	if err := signing.CreateKeyFile(keys, signing.NewKeySet(time.Now())); err != nil {
		w.Fatal(err)
	}
	w.options = service.Options{
		Signer: signer{must(signing.OpenSigner(signing.SignerOptions{File: keys, Cluster: c.ClusterID, Life: c.Tokens.Lifetime, Logger: silent}))},
		Source: h, Attach: func(deliver func(core.ReplicaMessage)) (service.Attachment, error) { return h.Attach(deliver) },
		Cluster: c.ClusterID, NodeID: c.NodeID, Audit: disk.Trail(),
	}
}

type signer struct{ *signing.Signer }

func (s signer) Sign(t core.Token) (string, error) { return s.Signer.Sign(signing.ClaimsOf(t)) }

// startCopy runs a copy on a Redis of its own. A command starts another copy, as it does for users.
func (w *world) startCopy() {
	server, err := storeserver.Start(w.Context(), storeserver.Options{Kind: storeserver.Redis, Dir: w.TempDir()})
	if err != nil {
		w.Fatal(err)
	}
	w.atEnd(server.Kill)
	url := "redis://" + server.Address()
	c := must(must(anystore.Parse(url)).Start(w.Context(), direct.Options{Member: client.Options{Logger: silent}, OnRecords: w.metrics.Observe}))
	w.atEnd(func() { _ = c.Client.Close() })
	w.options, _ = c.API()
	w.flags = []string{"--store", url}
}

// timedSource times the reads of a node.
type timedSource struct {
	service.Source
	view viewer
}

func (s timedSource) View(f func(*registry.Registry, replica.Status)) { s.view(f) }

// timedCopy times the reads of a copy.
type timedCopy struct {
	timedSource
	jobs.Direct
}

// callerStream is a stream whose context names the caller.
type callerStream struct {
	grpc.ServerStream
	caller access.Caller
}

func (s callerStream) Context() context.Context {
	return access.WithCaller(s.ServerStream.Context(), s.caller)
}

// serve serves the API over TLS, and times its reads.
func (w *world) serve() {
	o, timed := w.options, timedSource{w.options.Source, w.holds.timing(w.options.Source.View)}
	o.Source, o.Metrics, o.Health = timed, w.metrics, w.metrics.Health()
	if c, isCopy := w.options.Source.(jobs.Direct); isCopy {
		o.Source = timedCopy{timed, c}
	}
	calls, caller := api.New(service.New(o), api.Options{Metrics: w.metrics}), inprocess.Caller("benchmark", callerMember)
	authority := must(transport.NewAuthority("calls"))
	issued := must(authority.IssueNode("node-1"))
	proof := &tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair(issued.Cert, issued.Key))}}

	handler := calls.Handler()
	w.web = httptest.NewUnstartedServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(rw, r.WithContext(access.WithCaller(r.Context(), caller)))
	}))
	w.web.TLS, w.web.EnableHTTP2, w.web.Config.ErrorLog = proof, true, slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
	w.web.StartTLS()
	trust := w.web.Client().Transport.(*http.Transport).TLSClientConfig
	trust.RootCAs.AppendCertsFromPEM(authority.CertPEM())

	server := grpc.NewServer(append(calls.ServerOptions(), grpc.Creds(credentials.NewTLS(proof)),
		grpc.StreamInterceptor(func(server any, s grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			return handle(server, callerStream{s, caller})
		}))...)
	calls.Register(server)
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() { _ = server.Serve(listener) }()
	w.conn = must(grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(credentials.NewTLS(trust))))
	w.atEnd(func() { calls.EndStreams(); _ = w.conn.Close(); server.Stop(); w.web.Close() })

	if w.mode == nodesMode {
		cluster := &client.Cluster{CA: w.file(authority.CertPEM()), Nodes: []client.ClusterNode{{ID: "node-1", GRPC: listener.Addr().String(), HTTP: w.web.URL}}}
		member := must(authority.IssueMember(callerMember))
		files := &client.ClusterClient{Cert: w.file(member.Cert), Key: w.file(member.Key)}
		cluster.Clients = map[string]*client.ClusterClient{"admin": files, "member": files}
		w.flags = []string{"--cluster", w.file(localcluster.Encode(cluster))}
	}
}

// file returns the path of a new file.
func (w *world) file(content []byte) string {
	path := filepath.Join(w.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		w.Fatal(err)
	}
	return path
}

// await waits until the registry meets a condition.
func (w *world) await(what string, met func(*registry.Registry, replica.Status) bool) {
	w.Helper()
	poll.Within(w, 2*time.Minute, what, func() (is bool) {
		w.options.Source.View(func(g *registry.Registry, s replica.Status) { is = met(g, s) })
		return is
	})
}

// background runs f until the world is closed.
func (w *world) background(f func(context.Context)) {
	ctx, cancel := context.WithCancel(w.Context())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	w.atEnd(func() { cancel(); running.Wait() })
}

// afterCall has f undo the call that is being prepared.
func (w *world) afterCall(f func()) { w.undo = append(w.undo, f) }
func (w *world) tidy()              { unwind(&w.undo) }

// atEnd is like Cleanup, which would keep one world running beside the next.
func (w *world) atEnd(f func()) { w.closers = append(w.closers, f) }
func (w *world) close()         { unwind(&w.closers) }

func unwind(stack *[]func()) {
	for _, f := range slices.Backward(*stack) {
		f()
	}
	*stack = nil
}
