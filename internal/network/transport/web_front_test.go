package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/quic-go/quic-go/http3"
)

var okHandler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Proto) })

// get fetches a page and returns its header and body.
func get(t *testing.T, c *http.Client, url string) (http.Header, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(patient(t), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := c.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.Header, string(body)
}

// TestPlainClientsOfTheWebFront: the clients of the standard library and of quic-go,
// as any user has them.
func TestPlainClientsOfTheWebFront(t *testing.T) {
	s := serveWeb(t, okHandler, Limits{})
	one := &http.Transport{TLSClientConfig: s.tls()(), TLSNextProto: map[string]func(string, *tls.Conn) http.RoundTripper{}}
	one.TLSClientConfig.NextProtos = []string{"http/1.1"}
	t.Cleanup(one.CloseIdleConnections)
	for protocol, transport := range map[string]http.RoundTripper{HTTP1: one, HTTP2: s.plainClient(HTTP2), HTTP3: s.plainClient(HTTP3)} {
		header, body := get(t, &http.Client{Transport: transport}, "https://"+s.address)
		if body != protocol || header.Get(ProtocolHeader) != protocol {
			t.Errorf("over %s: body %q, header %q", protocol, body, header.Get(ProtocolHeader))
		}
		port := s.address[strings.LastIndexByte(s.address, ':'):]
		want := fmt.Sprintf(`h3=%q; ma=86400`, port)
		if protocol == HTTP3 {
			want = ""
		}
		if got := header.Get("Alt-Svc"); got != want {
			t.Errorf("over %s: Alt-Svc %q, want %q", protocol, got, want)
		}
	}
}

// plainClient is one as any user has it.
func (s *site) plainClient(protocol string) http.RoundTripper {
	if protocol == HTTP3 {
		three := &http3.Transport{TLSClientConfig: s.tls()()}
		s.t.Cleanup(func() { _ = three.Close() })
		return three
	}
	two := &http.Transport{TLSClientConfig: s.tls()(), ForceAttemptHTTP2: true}
	s.t.Cleanup(two.CloseIdleConnections)
	return two
}

// TestEventsArriveAsTheyAreSent, and a request with a body arrives once.
func TestEventsArriveAsTheyAreSent(t *testing.T) {
	for _, protocol := range []string{HTTP2, HTTP3} {
		t.Run(protocol, func(t *testing.T) {
			next, gone := make(chan string), make(chan struct{})
			s := serveWeb(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPost {
					_, _ = io.Copy(w, r.Body)
					return
				}
				for {
					select {
					case line := <-next:
						_, _ = io.WriteString(w, line+"\n")
						_ = http.NewResponseController(w).Flush()
					case <-r.Context().Done():
						close(gone)
						return
					}
				}
			}), Limits{})
			client := &http.Client{Transport: s.plainClient(protocol)}
			text := strings.Repeat("what was asked ", 20_000)
			post, err := http.NewRequestWithContext(patient(t), http.MethodPost, "https://"+s.address, strings.NewReader(text))
			if err != nil {
				t.Fatal(err)
			}
			answer, err := client.Do(post)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(answer.Body)
			_ = answer.Body.Close()
			if err != nil || string(body) != text {
				t.Errorf("%d bytes came back of %d, %v", len(body), len(text), err)
			}

			ctx, cancel := context.WithCancel(patient(t))
			defer cancel()
			r, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+s.address, nil)
			if err != nil {
				t.Fatal(err)
			}
			go func() { next <- "first" }()
			events, err := client.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = events.Body.Close() }()
			lines := bufio.NewScanner(events.Body)
			for _, want := range []string{"first", "second", "third"} {
				if !lines.Scan() || lines.Text() != want {
					t.Fatalf("have %q, %v; want %q", lines.Text(), lines.Err(), want)
				}
				if want != "third" {
					next <- map[string]string{"first": "second", "second": "third"}[want]
				}
			}
			cancel()
			receive(t, gone)
		})
	}
}
