package transport

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
)

func namesItsCaller(ctx context.Context, _ *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
	id, err := CallerIdentity(ctx)
	return &testpb.SimpleResponse{Username: id.String(), OauthScope: strings.Join(metadata.ValueFromIncomingContext(ctx, "user-agent"), "")}, err
}

func TestNegotiatedUserAgentAndStats(t *testing.T) {
	for prefer, want := range map[Preference]string{OnlyHTTP2: HTTP2, OnlyHTTP3: HTTP3} {
		s := serveGRPC(t, &testService{unary: namesItsCaller}, Limits{})
		c := s.channel(func(o *ChannelOptions) { o.Prefer, o.UserAgent, o.DeadAfter = prefer, "mine/1", patience })
		before := c.Negotiated()
		r, err := testpb.NewTestServiceClient(c).UnaryCall(patient(t), &testpb.SimpleRequest{})
		if err != nil || r.GetUsername() != "client/read" || !strings.HasPrefix(r.GetOauthScope(), "mine/1 ") {
			t.Errorf("%s: %v, %v", want, r, err)
		}
		if before != "" || c.Negotiated() != want || s.grpc.Stats().Connections != 1 {
			t.Errorf("negotiated %q, then %q, want %s; %+v", before, c.Negotiated(), want, s.grpc.Stats())
		}
	}
}

func TestCredentialsForPlainGRPC(t *testing.T) {
	a := authority(t, testCluster)
	server := grpc.NewServer(append(ServerOptions(), grpc.Creds(load(t, nodeFiles(t, a, "server")).ServerCredentials()))...)
	testpb.RegisterTestServiceServer(server, &testService{unary: namesItsCaller})
	l := listen(t, "127.0.0.1:0")
	go func() { _ = server.Serve(l) }()
	defer server.Stop()
	for name, want := range map[string]string{"server": "node/caller", "": "node/caller", "another": ""} {
		conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(load(t, nodeFiles(t, a, "caller")).Credentials(name)))
		if err != nil {
			t.Fatal(err)
		}
		if r, err := testpb.NewTestServiceClient(conn).UnaryCall(patient(t), &testpb.SimpleRequest{}); r.GetUsername() != want {
			t.Errorf("calling node %q: %v, %v", name, r, err)
		}
		conn.Close()
	}
}

func TestRoundTripper(t *testing.T) {
	s := serveWeb(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s;", r.Proto, body)
	}), Limits{})
	for want, o := range map[string]RoundTripperOptions{
		"HTTP/3.0 ;HTTP/3.0 body;": {},
		"HTTP/2.0 ;HTTP/2.0 body;": {Prefer: OnlyHTTP2},
		"HTTP/2.0 ;HTTP/3.0 body;": {AfterAltSvc: true},
	} {
		o.TLS, o.FallbackAfter, o.DeadAfter = s.tls(), patience, patience
		rt, err := NewRoundTripper(o)
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		for _, body := range []io.Reader{nil, strings.NewReader("body")} {
			r, _ := http.NewRequestWithContext(patient(t), http.MethodPost, "https://"+s.address, body)
			response, err := rt.RoundTrip(r)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = io.Copy(&got, response.Body)
			response.Body.Close()
		}
		if err := rt.Close(); err != nil || got.String() != want {
			t.Errorf("%q, want %q: %v", &got, want, err)
		}
	}
}

func TestValidateAndWriteFile(t *testing.T) {
	s := newSite(t)
	good := s.options(Limits{})
	for want, err := range map[string]error{
		"<nil>":          good.Validate(),
		"Limits.Streams": (&FrontOptions{TLS: good.TLS, Limits: Limits{Streams: -1}}).Validate(),
		"TLS: missing":   (&FrontOptions{}).Validate(),
		"Address":        (&ChannelOptions{TLS: s.tls()}).Validate(),
		"Prefer":         (&ChannelOptions{Address: s.address, TLS: s.tls(), Prefer: 9}).Validate(),
	} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	path := filepath.Join(t.TempDir(), "file")
	for _, want := range []string{"first", "second"} {
		err := WriteFile(path, []byte(want), 0o600)
		if got, _ := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("%q, %v", got, err)
		}
	}
}
