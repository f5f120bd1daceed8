package api

import (
	"compress/gzip"
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
	quic3 "github.com/quic-go/quic-go/http3"
	"github.com/quic-go/quic-go/testutils/simnet"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
)

// site is a node whose API is served over TLS.
type site struct {
	apitest.PKI
	t       *testing.T
	node    *apitest.Node
	metrics *telemetry.Metrics
	service *fakeService
	url     string // of HTTP
	address string // of gRPC
	server  *Server
	front   *transport.WebFront
	dialTCP func(ctx context.Context, network, address string) (net.Conn, error) // reaches url

	dialQUIC func(context.Context, string, *tls.Config, *quic.Config) (*quic.Conn, error) // nil uses a real socket
}

// settings are what a test may change before its site is served.
type settings struct {
	service.Options
	web Options
}

// newSite serves a node on a network in memory, without HTTP/3. change may adjust the options before.
func newSite(t *testing.T, change ...func(*settings)) *site {
	t.Helper()
	return newSiteFor(t, http2, change...)
}

// newSiteFor is like newSite, but also serves HTTP/3 if that is the protocol.
func newSiteFor(t *testing.T, protocol string, change ...func(*settings)) *site {
	t.Helper()
	st := newSiteWithoutHTTP(t, change...)
	st.dialTCP = st.Network.Transport("caller").DialContext
	handler := st.listen(&transport.Dual{TCP: st.Network.Listen("node-1:7411")})
	if protocol == http3 {
		st.serveQUIC(handler)
	}
	return st
}

// newLoopbackSite lets the front serve every protocol on a real port. Its tests run in real time, so they must not set
// short deadlines.
func newLoopbackSite(t *testing.T, change ...func(*settings)) *site {
	t.Helper()
	st := newSiteWithoutHTTP(t, change...)
	port, err := transport.ListenDual("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	st.listen(port)
	return st
}

func newSiteWithoutHTTP(t *testing.T, change ...func(*settings)) *site {
	t.Helper()
	st := &site{PKI: apitest.NewPKI(t), t: t, node: apitest.New(t), service: &fakeService{}}
	logger := slog.New(slog.DiscardHandler)
	st.metrics = telemetry.NewMetrics(telemetry.Options{Logger: logger, LeaderSeries: 10, View: st.node.View})
	o := settings{web: Options{Metrics: st.metrics, boottime: func() int64 { return 1_000_000 }}, Options: service.Options{
		Source: st.node, Operations: st.service, Gate: apitest.NewGate(t, access.Options{}, apitest.Plenty), Metrics: st.metrics, Health: st.metrics.Health(),
		Logger: logger, MaxStreams: 8, WriteTimeout: time.Minute, Heartbeat: time.Minute, Window: time.Second,
	}}
	for _, f := range change {
		f(&o)
	}
	st.server = New(service.New(o.Options), o.web)
	st.address = st.ServeGRPC(st.server, "node-1")
	var watching sync.WaitGroup
	watching.Go(func() { st.server.WatchHealth(t.Context()) })
	t.Cleanup(watching.Wait)
	return st
}

// hurried gives a body little time, before anything is served.
func hurried(o *settings) { o.RequestWithin = 50 * time.Millisecond }

// serveQUIC serves HTTP/3 on a network in memory. The front cannot do that, because it needs a real UDP socket.
func (st *site) serveQUIC(handler http.Handler) {
	network := &simnet.Simnet{Router: &simnet.PerfectRouter{}}
	endpoint := func(port int) *quic.Transport {
		return &quic.Transport{Conn: network.NewEndpoint(&net.UDPAddr{IP: net.IPv6loopback, Port: port}, simnet.NodeBiDiLinkSettings{Latency: time.Millisecond})}
	}
	node, caller := endpoint(7411), endpoint(1)
	listener, err := node.ListenEarly(st.ServerTLS("node-1", quic3.NextProtoH3), nil)
	if err != nil {
		st.t.Fatal(err)
	}
	server := &quic3.Server{Handler: handler}
	go func() { _ = server.ServeListener(listener) }()
	st.dialQUIC = func(ctx context.Context, _ string, config *tls.Config, options *quic.Config) (*quic.Conn, error) {
		return caller.Dial(ctx, listener.Addr(), config, options)
	}
	st.t.Cleanup(func() {
		for _, part := range []io.Closer{server, node, caller, node.Conn, caller.Conn, network} {
			_ = part.Close()
		}
	})
}

// listen starts the front, and returns the handler that it serves.
func (st *site) listen(port *transport.Dual) http.Handler {
	st.t.Helper()
	server := st.server.HTTPServer()
	front := transport.NewWebFront(server, transport.FrontOptions{TLS: st.ServerTLS("node-1", "h2", "http/1.1"), Limits: apitest.Patient})
	st.front = front
	handler := server.Handler
	done := make(chan error, 1)
	go func() { done <- front.Serve(port) }()
	st.url = "https://" + port.Addr()
	st.t.Cleanup(func() {
		st.server.EndStreams()
		now, cancel := context.WithCancel(context.Background())
		cancel()
		_ = front.Shutdown(now) // it cuts what is left, which it reports
		if err := <-done; err != nil {
			st.t.Error(err)
		}
	})
	return handler
}

// The protocols that are served.
const (
	http1 = "HTTP/1.1"
	http2 = "HTTP/2.0"
	http3 = "HTTP/3.0"
)

var protocols = []string{http1, http2, http3}

// overEach runs f once for every protocol, in virtual time.
func overEach(t *testing.T, f func(t *testing.T, protocol string)) {
	t.Parallel()
	for _, protocol := range protocols {
		virtual.Run(t, protocol, func(t *testing.T) { f(t, protocol) })
	}
}

// client calls by one protocol, with the certificates given.
func (st *site) client(proto string, certs ...tls.Certificate) *http.Client {
	config := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: st.Roots(), Certificates: certs}
	// Small windows are soon full when a reader stops.
	if proto == http3 {
		tr := &quic3.Transport{TLSClientConfig: config, Dial: st.dialQUIC, QUICConfig: &quic.Config{HandshakeIdleTimeout: time.Minute, MaxIdleTimeout: time.Minute,
			InitialStreamReceiveWindow: 64 << 10, MaxStreamReceiveWindow: 64 << 10, InitialConnectionReceiveWindow: 128 << 10, MaxConnectionReceiveWindow: 128 << 10}}
		st.t.Cleanup(func() { _ = tr.Close() })
		return &http.Client{Transport: tr}
	}
	var only http.Protocols
	only.SetHTTP1(proto == http1)
	only.SetHTTP2(proto == http2)
	tr := &http.Transport{TLSClientConfig: config, Protocols: &only, DialContext: st.dialTCP,
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10, MaxReceiveBufferPerConnection: 128 << 10}}
	st.t.Cleanup(tr.CloseIdleConnections)
	return &http.Client{Transport: tr}
}

func (st *site) reader() *http.Client {
	return st.client(http2, st.readerCert())
}

func (st *site) do(c *http.Client, method, path string, header map[string]string, body io.Reader) (answer, string) {
	st.t.Helper()
	req, err := http.NewRequestWithContext(st.t.Context(), method, st.url+path, body)
	if err != nil {
		st.t.Fatal(err)
	}
	for k, v := range header {
		req.Header.Set(k, v)
	}
	resp, err := c.Do(req)
	if err != nil {
		st.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		st.t.Fatal(err)
	}
	return answer{resp.StatusCode, resp.Header}, string(text)
}

// answer is a response whose body was read.
type answer struct {
	StatusCode int
	Header     http.Header
}

func (st *site) get(path string) (answer, string) {
	st.t.Helper()
	return st.do(st.reader(), http.MethodGet, path, nil, nil)
}

func read[T any](t *testing.T, text string) T {
	t.Helper()
	var v T
	dec := json.NewDecoder(strings.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&v); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return v
}

func TestHeldIsToldWithoutTheCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.SetReady("no registrar")
		st.node.Now = 5_000
		st.node.Holds = []lease.Holding{{Token: core.Token{Scope: "job", Term: 2, Fence: 7}, Until: 5_300}}
		resp, text := st.get("/control/held")
		held := read[wire.HeldResponse](t, text)
		if resp.StatusCode != http.StatusOK || held.MemberID != "node-1" || held.NowBoottimeNs != 1_000_000 || len(held.Held) != 1 ||
			held.Held[0] != (wire.Held{Scope: "job", Term: 2, FenceToken: 7, UntilBoottimeNs: 1_000_300}) {
			t.Errorf("%d %s", resp.StatusCode, text)
		}
	})
}

func TestProblems(t *testing.T) {
	for name, tc := range map[string]struct {
		method, path string
		header       map[string]string
		body         string
		status       int
		field, says  string
	}{
		"unknown path":      {path: "/control/leader", status: 404, field: "path", says: "unknown path /control/leader"},
		"empty scope":       {path: "/control/leaders?scope=", status: 400, field: "scope"},
		"unknown parameter": {path: "/control/leaders?scop=a", status: 400, field: "scop", says: "this endpoint takes: scope, linearizable"},
		"nameless":          {path: "/control/leaders?=l", status: 400, field: "query", says: "this endpoint takes: scope, linearizable"},
		"no parameters":     {path: "/control/held?scope=job", status: 400, field: "scope", says: "takes none"},
		"twice":             {path: "/control/leaders?scope=job&scope=job", status: 400, field: "scope", says: "given 2 times"},
		"malformed query":   {path: "/control/leaders?scope=%zz", status: 400, field: "query"},
		"boolean":           {path: "/control/leaders?linearizable=1", status: 400, field: "linearizable", says: `invalid value for bool`},
		"malformed pattern": {path: "/control/events/leadership?scope=a*", status: 400, field: "scope", says: "invalid pattern"},
		"renewals":          {path: "/control/events/leadership?includeRenewals=yes", status: 400, field: "includeRenewals", says: `invalid value for bool`},
		"cursor":            {path: "/control/events/leadership", header: map[string]string{"Last-Event-ID": "12"}, status: 400, field: "Last-Event-ID", says: "such as 1042.3"},
		"cursor overflow":   {path: "/control/events/leadership", header: map[string]string{"Last-Event-ID": "99999999999999999999.1"}, status: 400, field: "Last-Event-ID"},
		"method":            {method: "POST", path: "/control/leaders", status: 405, field: "method", says: "want GET"},
		"body":              {path: "/control/leaders", body: "x", status: 413, field: "body"},
		"long query":        {path: "/control/leaders?scope=" + strings.Repeat("a", 4000), status: 414, field: "query"},
		"negative after":    {path: "/control/audit?after=-1", status: 400, field: "after"},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			st := newSite(t)
			st.node.Declare("job")
			if tc.method == "" {
				tc.method = "GET"
			}
			var body io.Reader
			if tc.body != "" {
				body = strings.NewReader(tc.body)
			}
			resp, text := st.do(st.reader(), tc.method, tc.path, tc.header, body)
			problem := read[wire.Problem](t, text)
			if resp.StatusCode != tc.status || problem.Status != tc.status || problem.Field != tc.field || !strings.Contains(problem.Detail, tc.says) ||
				resp.Header.Get("Content-Type") != wire.ProblemContentType {
				t.Errorf("%d %s; want %d, field %q, saying %q", resp.StatusCode, text, tc.status, tc.field, tc.says)
			}
		})
	}
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		resp, _ := st.do(st.reader(), "DELETE", "/control/leaders", nil, nil)
		if resp.Header.Get("Allow") != "GET, HEAD" {
			t.Error("405 without Allow")
		}
	})
}

// TestAnswersAreCompressed for callers that accept it. That streams are not, reader.open sees.
func TestAnswersAreCompressed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		for _, path := range []string{"/control/openapi.json", "/metrics"} {
			_, plain := st.do(st.reader(), "GET", path, map[string]string{"Accept-Encoding": "identity"}, nil)
			resp, text := st.do(st.reader(), "GET", path, map[string]string{"Accept-Encoding": "gzip"}, nil)
			unpacked, err := gzip.NewReader(strings.NewReader(text))
			if err != nil || resp.Header.Get("Content-Encoding") != "gzip" || len(text) > len(plain)/4 {
				t.Fatalf("%s: %v, %s, %d bytes of %d", path, err, resp.Header, len(text), len(plain))
			}
			first := make([]byte, 100)
			if _, err := io.ReadFull(unpacked, first); err != nil || string(first) != plain[:100] {
				t.Errorf("%s: %v, %q", path, err, first)
			}
		}
	})
}

func TestANodeThatCannotVouchSaysSo(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("job")
		const why = "no registrar: fewer than 2 of the 3 registry nodes can reach each other"
		st.node.SetReady(why)
		resp, text := st.get("/readyz")
		if p := read[wire.Problem](t, text); resp.StatusCode != http.StatusServiceUnavailable || p.Detail != why || resp.Header.Get("Retry-After") == "" {
			t.Errorf("%d %s", resp.StatusCode, text)
		}
		if resp, _ := st.get("/healthz"); resp.StatusCode != http.StatusOK {
			t.Errorf("healthz: %d; a node without the cluster is alive", resp.StatusCode)
		}
		st.node.SetReady("")
		if resp, text := st.get("/readyz"); resp.StatusCode != http.StatusOK {
			t.Errorf("readyz: %d %s", resp.StatusCode, text)
		}
	})
}

// A caller may do only what its role allows.
func TestRoles(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, func(o *settings) { o.web.Open = []string{"metrics"} })
		foreign, err := transport.NewAuthority("other")
		if err != nil {
			t.Fatal(err)
		}
		st.node.Declare("job")
		nobody := st.client(http2)
		for path, want := range map[string]int{"/control/leaders": 401, "/control/held": 401, "/control/audit": 401, "/control/events/leadership": 401,
			"/control/scopes": 401, "/control/sessions": 401, "/control/openapi.json": 401, "/control/keys": 404, "/healthz": 200, "/readyz": 200, "/metrics": 200, "/nope": 404} {
			if resp, text := st.do(nobody, "GET", path, nil, nil); resp.StatusCode != want {
				t.Errorf("without certificate, %s: %d %s, want %d", path, resp.StatusCode, text, want)
			}
		}
		for _, role := range []transport.Role{transport.RoleRead, transport.RoleOperate, transport.RoleAdmin} {
			c := st.client(http2, st.Pair(st.Authority.IssueClient(role)))
			if resp, text := st.do(c, "GET", "/control/leaders", nil, nil); resp.StatusCode != http.StatusOK {
				t.Errorf("%s: %d %s", role, resp.StatusCode, text)
			}
		}
		if resp, _ := st.do(st.client(http2, st.Pair(st.Authority.IssueNode("node-2"))), "GET", "/control/leaders", nil, nil); resp.StatusCode != http.StatusForbidden {
			t.Errorf("a node: %d", resp.StatusCode)
		}
		wrong := st.client(http2)
		pair := st.Pair(foreign.IssueClient(transport.RoleAdmin))
		wrong.Transport.(*http.Transport).TLSClientConfig.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		if resp, err := wrong.Get(st.url + "/control/leaders"); err == nil {
			_ = resp.Body.Close()
			t.Errorf("a certificate of another authority: %d, want no connection", resp.StatusCode)
		}
	})
}

func TestMetricsCountRequests(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.get("/control/held")
		st.get("/control/held?x=1")
		st.do(st.client(http2), "GET", "/control/scopes", nil, nil)
		_, text := st.get("/metrics")
		for _, want := range []string{`mesh_leadership_http_requests_total{route="held",status="200"} 1`, `mesh_leadership_http_requests_total{route="held",status="400"} 1`,
			`mesh_leadership_requests_refused_total{api="http",reason="unauthenticated"} 1`, `mesh_leadership_requests_refused_total{api="http",reason="forbidden"} 0`} {
			if !strings.Contains(text, want) {
				t.Errorf("no %s", want)
			}
		}
	})
}

func (st *site) dial(certs ...tls.Certificate) *grpc.ClientConn {
	return st.DialGRPC(st.address, certs)
}

func (st *site) readerCert() tls.Certificate {
	return st.Pair(st.Authority.IssueClient(transport.RoleRead))
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
