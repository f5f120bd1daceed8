package api_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/api"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// forgetful is a log that keeps nothing: no node of these tests restarts.
type forgetful struct{}

func (forgetful) Persist(log.Batch) error        { return nil }
func (forgetful) Prepare(*raftpb.Snapshot) error { return nil }

// world is a node whose HTTP API is served over TLS.
type world struct {
	t *testing.T
	apitest.PKI
	url    string
	node   *host.Host
	access *access.Authenticator
}

func newWorld(t *testing.T) *world {
	t.Helper()
	node, err := host.New(host.Options{Log: forgetful{}, Clock: virtual.Clock[core.Time]{}, Send: func([]log.Message) {}, Core: log.Config{ID: 1, Voters: []core.NodeID{1}, ClusterID: "demo",
		CountFromOne:    true,
		ElectionTimeout: 100 * time.Millisecond, HeartbeatInterval: 20 * time.Millisecond, RebalanceInterval: -1, MaxElectionWindow: 3 * time.Second}})
	must(t, err)
	ctx, stop := context.WithCancel(context.Background())
	ran := make(chan struct{})
	go func() {
		defer close(ran)
		_ = node.Run(ctx)
	}()
	authenticator, err := access.New(access.Options{Cluster: "demo", Entries: []access.Entry{
		{Match: "spiffe://demo/member/app", Grants: []access.Grant{{ID: "lease/apps/*"}}},
		{Match: "spiffe://demo/member/other", Grants: []access.Grant{{Kind: "lease"}}}}})
	must(t, err)
	limiter, err := access.NewLimiter(access.Limits{RequestsPerSecond: 1000, Burst: 1000, StreamsPerCaller: 10, SessionsPerMember: 10})
	must(t, err)
	server := api.New(service.New(service.Options{Source: node, Attach: func(d func(core.ReplicaMessage)) (service.Attachment, error) { return node.Attach(d) },
		Gate: access.Gate{Authenticator: authenticator, Limiter: limiter}, Cluster: "demo", NodeID: "node-1",
		Window: 3 * time.Second, WriteTimeout: time.Second, Heartbeat: time.Second}), api.Options{})
	w := &world{t: t, PKI: apitest.NewPKI(t), node: node, access: authenticator, url: "https://node-1:7411"}
	front := &http.Server{Handler: server.Handler(), TLSConfig: w.ServerTLS("node-1")}
	listener, served := w.Network.Listen("node-1:7411"), make(chan error, 1)
	go func() { served <- front.ServeTLS(listener, "", "") }()
	t.Cleanup(func() {
		server.EndStreams()
		_ = front.Close() // it only reports a listener that was closed twice
		if err := <-served; !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
		w.Network.Close()
		stop()
		<-ran
		authenticator.Close()
	})
	w.until("the node serves", func(g *registry.Registry, s replica.Status) bool {
		return s.Ready && g.RulesVersion() == registry.ProtocolVersion
	})
	return w
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// until waits for a state of the registry.
func (w *world) until(what string, wished func(*registry.Registry, replica.Status) bool) {
	w.t.Helper()
	deadline := time.After(20 * time.Second)
	for {
		changed, is := w.node.Changed(), false
		w.node.View(func(g *registry.Registry, s replica.Status) { is = wished(g, s) })
		if is {
			return
		}
		select {
		case <-changed:
		case <-deadline:
			w.t.Fatalf("waited in vain: %s", what)
		}
	}
}

// process is an elector with connections of its own.
type process struct {
	world *world
	http  *http.Client
}

func (w *world) process(certs ...tls.Certificate) *process {
	transport := w.Network.Transport("elector")
	transport.ForceAttemptHTTP2, transport.TLSClientConfig = true, &tls.Config{RootCAs: w.Roots(), Certificates: certs}
	w.t.Cleanup(transport.CloseIdleConnections)
	return &process{w, &http.Client{Transport: transport, Timeout: 20 * time.Second}}
}

func (w *world) member(name string) *process {
	w.t.Helper()
	return w.process(w.Pair(w.Authority.IssueMember(name)))
}

func (w *world) client(role transport.Role) *process {
	w.t.Helper()
	return w.process(w.Pair(w.Authority.IssueClient(role)))
}

// lease is what electors read of a Lease, or of the Status that refuses it.
type lease struct {
	Metadata struct {
		Name, Namespace, ResourceVersion string
		Labels, Annotations              map[string]string
		OwnerReferences                  []map[string]any
		Finalizers                       []string
	}
	Spec struct {
		HolderIdentity                         *string
		LeaseDurationSeconds, LeaseTransitions *int
		RenewTime, AcquireTime                 *time.Time
	}
	Kind, Reason, Message string
	Code                  int
}

func (l *lease) holder() string {
	if l.Spec.HolderIdentity == nil {
		return "(null)"
	}
	return *l.Spec.HolderIdentity
}

func (p *process) open(method, path, kind, body string, header ...string) *http.Response {
	t := p.world.t
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, p.world.url+path, strings.NewReader(body))
	must(t, err)
	if kind != "" {
		r.Header.Set("Content-Type", kind)
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	answer, err := p.http.Do(r)
	must(t, err)
	return answer
}

// call fails the test if what is answered is no JSON, or not what its status says.
func (p *process) call(method, path, kind, body string) *lease {
	t := p.world.t
	t.Helper()
	answer := p.open(method, path, kind, body)
	defer answer.Body.Close()
	data, err := io.ReadAll(answer.Body)
	must(t, err)
	var l lease
	if err := json.NewDecoder(bytes.NewReader(data)).Decode(&l); err != nil {
		t.Fatalf("%s %s: %v: %s", method, path, err, data)
	}
	if l.Code == 0 {
		l.Code = answer.StatusCode
	}
	if l.Code != answer.StatusCode || (l.Kind == "Status") != (l.Code >= http.StatusBadRequest || method == http.MethodDelete) {
		t.Errorf("%s %s: %d: %s", method, path, answer.StatusCode, data)
	}
	return &l
}

const (
	leases = "/apis/coordination.k8s.io/v1/namespaces/apps/leases"
	job    = leases + "/job"
)

// write sends a Lease as electors do; seconds is its length.
func (p *process) write(method, holder, version string, seconds int) *lease {
	t := p.world.t
	t.Helper()
	now := time.Now().UTC().Format("2006-01-02T15:04:05.000000Z")
	body, err := json.Marshal(map[string]any{"kind": "Lease", "apiVersion": "coordination.k8s.io/v1",
		"metadata": map[string]any{"name": "job", "namespace": "apps", "resourceVersion": version, "creationTimestamp": nil},
		"spec":     map[string]any{"holderIdentity": holder, "leaseDurationSeconds": seconds, "acquireTime": now, "renewTime": now, "leaseTransitions": 0}})
	must(t, err)
	path := job
	if method == http.MethodPost {
		path = leases
	}
	return p.call(method, path, "application/json", string(body))
}

func (p *process) get() *lease {
	p.world.t.Helper()
	return p.call(http.MethodGet, job, "", "")
}
