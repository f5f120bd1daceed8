package webproxy

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
)

// maxProbeBytes is how much of a probe's answer is read, so that its connection can be used again.
const maxProbeBytes = 4 << 10

// ToServer returns a round tripper for a tool's requests to one server. base must be unused, and have a Proxy function. If that
// names a proxy for the server, healthURL is requested directly, and after a head start through the proxy. It must serve JSON.
// All requests then take the path that works first.
//
// Unlike [Transport], it needs an answer and not just a connection. A tool runs on any network, where a firewall, a gateway or
// another machine may accept the connection. It also waits for a slow direct path if the proxy fails, because a tool does not retry.
func ToServer(base *http.Transport, healthURL string) http.RoundTripper {
	direct := base.Clone()
	direct.Proxy = nil
	return &server{direct: direct, proxied: base, healthURL: healthURL}
}

type server struct {
	direct, proxied *http.Transport
	healthURL       string
	chosen          atomic.Pointer[http.Transport]
}

func (s *server) RoundTrip(r *http.Request) (*http.Response, error) {
	path, err := s.choose(r)
	if err != nil {
		if r.Body != nil {
			_ = r.Body.Close() // nothing was read
		}
		return nil, err
	}
	return path.RoundTrip(r)
}

func (s *server) CloseIdleConnections() {
	s.direct.CloseIdleConnections()
	s.proxied.CloseIdleConnections()
}

// outcome is the result of a probe.
type outcome struct {
	path  *http.Transport
	works bool
	err   error // nil: there was an answer
}

func (s *server) choose(r *http.Request) (*http.Transport, error) {
	if proxy, err := s.proxied.Proxy(r); proxy == nil && err == nil {
		return s.proxied, nil
	}
	if path := s.chosen.Load(); path != nil {
		return path, nil
	}
	ctx, cancel := context.WithCancel(r.Context())
	outcomes := make(chan outcome, 2)
	wait, directFailed := context.WithTimeout(ctx, headStart)
	defer func() { cancel(); directFailed() }() // in this order, so that the proxy is not asked after a direct answer
	go func() { outcomes <- s.probe(ctx, s.direct) }()
	go func() {
		<-wait.Done()
		outcomes <- s.probe(ctx, s.proxied)
	}()
	failures := map[*http.Transport]error{}
	for range 2 {
		o := <-outcomes
		if o.works {
			s.chosen.Store(o.path)
			return o.path, nil
		}
		failures[o.path] = o.err
		directFailed()
	}
	// A gateway may refuse the probe, which has no credential, and still pass the request on.
	for _, path := range []*http.Transport{s.direct, s.proxied} {
		if failures[path] == nil {
			return path, nil
		}
	}
	return nil, fmt.Errorf("directly: %w; through the web proxy: %w", failures[s.direct], failures[s.proxied])
}

func (s *server) probe(ctx context.Context, path *http.Transport) outcome {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.healthURL, nil)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return outcome{path: path, err: err}
	}
	response, err := path.RoundTrip(request)
	if err != nil {
		return outcome{path: path, err: err}
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, maxProbeBytes) // only the header counts
	if path == s.proxied {                                    // the user has asked for it, so it only must not report a failure
		return outcome{path: path, works: response.StatusCode < http.StatusInternalServerError}
	}
	isJSON := strings.HasPrefix(response.Header.Get("Content-Type"), "application/json") // unlike a firewall's own page
	return outcome{path: path, works: response.StatusCode == http.StatusOK && isJSON}
}
