package webproxy_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func key(*http.Request) string { return "key" }

// service is one worker, and a caller.
type service struct {
	scheme string
	hidden bool // only the proxy reaches the worker

	address string
	caller  *shards.Set
	base    http.RoundTripper
}

func (s *service) open(t *testing.T, address string) *shards.Set {
	c := must(client.New(client.Options{Address: address, TTL: time.Minute}))
	t.Cleanup(func() { c.Close() })
	return must(shards.Open(t.Context(), c, fmt.Sprint(s.scheme, s.hidden), 1))
}

func (s *service) start(t *testing.T) {
	mux, rpc := http.NewServeMux(), grpc.NewServer()
	server := httptest.NewUnstartedServer(mux)
	t.Cleanup(server.Close)
	// Go exempts loopback addresses and "localhost" from the proxy, but not that name in capitals.
	if s.address = strings.Replace(server.Listener.Addr().String(), "127.0.0.1", "LOCALHOST", 1); s.hidden {
		s.address = fmt.Sprint("LOCALHOST:", must(spawn.FreePorts(1)))
		web.behind.Store(s.address, server.Listener.Addr().String())
	}
	worker := s.open(t, s.address)
	grpc_health_v1.RegisterHealthServer(rpc, health.NewServer())
	mux.Handle("/grpc.health.v1.Health/", rpc)
	mux.Handle("/load", worker.LoadHandler())
	mux.Handle("/", worker.Handler(key, nil, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) })))
	if server.EnableHTTP2 = s.scheme == "https"; server.EnableHTTP2 {
		server.StartTLS()
		base := http.DefaultTransport.(*http.Transport).Clone()
		s.base, base.TLSClientConfig = base, server.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
		base.TLSClientConfig.ServerName = "example.com" // the name in httptest's certificate
	} else {
		server.Start()
	}
	go func() { _ = worker.Run(t.Context(), shards.Callbacks{}) }()
	s.caller = s.open(t, "")
}

func wantEcho(answer *http.Response, err error) error {
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if text, _ := io.ReadAll(answer.Body); string(text) != "tea" {
		return fmt.Errorf("%s: %s", answer.Status, text)
	}
	return nil
}

func (s *service) route(ctx context.Context, base http.RoundTripper) error {
	r := must(http.NewRequestWithContext(ctx, http.MethodPost, s.scheme+"://orders/", strings.NewReader("tea")))
	if s.hidden {
		r.Host = "" // a proxy goes by the Host header
	}
	return wantEcho(s.caller.Transport(key, base).RoundTrip(r))
}

func (s *service) forward(ctx context.Context) error {
	w := httptest.NewRecorder()
	s.caller.Handler(key, s.base, nil).ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, s.scheme+"://orders/", strings.NewReader("tea")))
	return wantEcho(w.Result(), nil)
}

func (s *service) readLoad(ctx context.Context) error {
	for c := must(s.caller.Coordinate(client.Token{}, s.scheme+"://worker/load", s.base)); ; {
		if l, err := c.Loads(ctx); err != nil || len(l.Workers) == 1 {
			return err
		}
	}
}

func (s *service) callGRPC(ctx context.Context) error {
	creds := grpc.WithTransportCredentials(credentials.NewTLS(s.base.(*http.Transport).TLSClientConfig))
	conn := must(grpc.NewClient("leader:///"+s.caller.Scope(0), append(s.caller.Table().DialOptions(), creds)...))
	defer conn.Close()
	_, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
	return err
}

func TestCallsReachAWorkerBesideOrBehindTheProxy(t *testing.T) {
	useProxy(t)
	t.Setenv(client.ClusterVariable, harness.StartDev(t, "--nodes", "1").Manifest)
	for _, s := range []*service{{scheme: "http"}, {scheme: "https"}, {scheme: "http", hidden: true}, {scheme: "https", hidden: true}} {
		t.Run(fmt.Sprint(s.scheme, " hidden=", s.hidden), func(t *testing.T) {
			t.Parallel()
			s.start(t)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			results := map[string]error{"routed": s.route(ctx, s.base), "stamped": s.route(ctx, fence.Transport(s.base))}
			if s.scheme == "https" || !s.hidden { // forwarding keeps the Host header
				results["forwarded"] = s.forward(ctx)
			}
			if s.scheme == "https" {
				results["gRPC"] = s.callGRPC(ctx)
			}
			results["load report"] = s.readLoad(ctx)
			for call, err := range results {
				if err != nil {
					t.Errorf("%s: %v", call, err)
				}
			}
		})
	}
}

func TestOtherCallsStillUseTheProxy(t *testing.T) {
	useProxy(t)
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	answer := must((&http.Client{Transport: fence.Transport(nil)}).Get(strings.Replace(server.URL, "127.0.0.1", "LOCALHOST", 1))) //nolint:bodyclose // below
	if answer.Body.Close(); answer.StatusCode != http.StatusBadGateway {
		t.Errorf("got %s, want the proxy's refusal", answer.Status)
	}
}
