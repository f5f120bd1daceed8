package page

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/internal/network/resolve"
)

// perNode is how long a node may take to begin an answer before the next one is asked.
const perNode = 3 * time.Second

// maxBody is the size of a request in bytes, more than any node takes.
const maxBody = 1 << 20

// Proxy forwards requests to the first of nodes (host:port) that answers. It calls config for each new connection, so
// that renewed certificates take effect. The wrappers may add a bearer token. The flags make the commands that the page
// suggests reach this cluster, and must hold no password.
func Proxy(nodes, flags []string, config func() *tls.Config, wrappers ...func(http.RoundTripper) http.RoundTripper) http.Handler {
	resolve.Prefetch(nodes...)
	cluster := &turns{nodes: nodes, flags: flags, base: &http.Transport{
		ForceAttemptHTTP2: true, ResponseHeaderTimeout: perNode,
		DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			settings := cmp.Or(config(), &tls.Config{MinVersion: tls.VersionTLS13}).Clone()
			settings.NextProtos = []string{"h2", "http/1.1"}
			return resolve.TLSDialer(&net.Dialer{Timeout: perNode}, settings)(ctx, network, address)
		},
		HTTP2: &http.HTTP2Config{SendPingTimeout: perNode, PingTimeout: perNode}, // or a stream would hang on a node that is paused
	}}
	for _, wrap := range wrappers {
		cluster.base = wrap(cluster.base)
	}
	toNodes := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "https"
			r.Out.Host = ""
			for _, browser := range []string{"Origin", "Sec-Fetch-Site", "Cookie", "Authorization"} { // the node would compare them with its own address
				r.Out.Header.Del(browser)
			}
		},
		Transport:    cluster,
		ErrorHandler: proxyFailed,
		ErrorLog:     slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
	}
	return withOwnFiles(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && r.URL.Path == VerdictPath {
			cluster.serveVerdict(w, r)
			return
		}
		toNodes.ServeHTTP(w, r)
	})
}

// turns asks one node after another, first the one that answered last.
type turns struct {
	nodes []string
	flags []string // see [Proxy]
	first atomic.Int64
	base  http.RoundTripper
}

func (t *turns) RoundTrip(r *http.Request) (resp *http.Response, err error) {
	var body []byte
	if r.Body != nil {
		if body, err = io.ReadAll(http.MaxBytesReader(nil, r.Body, maxBody)); err != nil {
			return nil, bodyError{err}
		}
	}
	for i := range t.nodes {
		at := t.first.Load()
		again := r.Clone(r.Context())
		again.URL.Host, again.Body = t.nodes[at], http.NoBody
		if len(body) > 0 {
			again.Body = io.NopCloser(bytes.NewReader(body))
		}
		resp, err = t.base.RoundTrip(again)
		answered := err == nil && resp.StatusCode != http.StatusServiceUnavailable
		if answered || r.Context().Err() != nil || i == len(t.nodes)-1 {
			break
		}
		if err == nil {
			_ = resp.Body.Close()
		}
		t.first.CompareAndSwap(at, (at+1)%int64(len(t.nodes)))
	}
	return resp, err
}
