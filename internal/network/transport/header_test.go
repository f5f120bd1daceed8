package transport

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/quic-go/quic-go/http3"
	"google.golang.org/grpc/codes"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// webClients calls a site by one protocol each, over one connection.
func (s *site) webClients() map[string]*http.Client {
	clients := map[string]*http.Client{}
	for _, protocol := range []string{HTTP1, HTTP2} {
		var only http.Protocols
		only.SetHTTP1(protocol == HTTP1)
		only.SetHTTP2(protocol == HTTP2)
		config := s.tls()()
		config.NextProtos = nil // the transport's
		tr := &http.Transport{TLSClientConfig: config, Protocols: &only}
		s.t.Cleanup(tr.CloseIdleConnections)
		clients[protocol] = &http.Client{Transport: tr}
	}
	tr := &http3.Transport{TLSClientConfig: s.tls()()}
	s.t.Cleanup(func() { _ = tr.Close() })
	clients[HTTP3] = &http.Client{Transport: tr}
	return clients
}

// TestALargeHeaderEndsOneRequest, and none of the others on the same connection.
func TestALargeHeaderEndsOneRequest(t *testing.T) {
	more := make(chan struct{})
	s := serveWeb(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		if r.URL.Path == "/stream" {
			<-more
		}
		_, _ = io.WriteString(w, "whole")
	}), Limits{})
	get := func(t *testing.T, c *http.Client, path string, header string) (status int, body io.Reader) {
		t.Helper()
		request, err := http.NewRequestWithContext(patient(t), http.MethodGet, "https://"+s.address+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("X-Large", header)
		response, err := c.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = response.Body.Close() })
		return response.StatusCode, response.Body
	}
	for protocol, c := range s.webClients() {
		t.Run(protocol, func(t *testing.T) {
			_, stream := get(t, c, "/stream", "")
			for size, want := range map[int]int{15 << 10: http.StatusOK, 17 << 10: http.StatusRequestHeaderFieldsTooLarge, 60 << 10: http.StatusRequestHeaderFieldsTooLarge} {
				if got, _ := get(t, c, "/", strings.Repeat("x", size)); got != want {
					t.Errorf("a header of %d bytes: %d, want %d", size, got, want)
				}
			}
			more <- struct{}{}
			if rest, err := io.ReadAll(stream); err != nil || string(rest) != "whole" {
				t.Errorf("a stream beside it: %q, %v", rest, err)
			}
		})
	}
}

// TestLargeMetadataEndsOneCall is the same for gRPC.
func TestLargeMetadataEndsOneCall(t *testing.T) {
	bothWays(t, func(t *testing.T, p Preference, _ string) {
		s := serveGRPC(t, &testService{duplex: echo, unary: tellsProtocol}, Limits{})
		client := testpb.NewTestServiceClient(s.channel(only(p)))
		stream, err := client.FullDuplexCall(patient(t))
		if err != nil {
			t.Fatal(err)
		}
		say(t, stream)
		for _, size := range []int{17 << 10, 60 << 10} {
			ctx := metadata.AppendToOutgoingContext(patient(t), "large", strings.Repeat("x", size))
			_, err = client.UnaryCall(ctx, &testpb.SimpleRequest{})
			if status.Code(err) != codes.ResourceExhausted {
				t.Errorf("metadata of %d bytes: %v", size, err)
			}
		}
		say(t, stream)
	})
}
