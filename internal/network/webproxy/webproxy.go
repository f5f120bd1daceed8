// Package webproxy keeps calls between the processes of a service, and from tools to nodes, away from the web proxy in
// HTTP_PROXY and HTTPS_PROXY. Such a proxy rarely reaches their addresses, and NO_PROXY rarely lists them. It is used only for
// an address that cannot be reached directly.
package webproxy

import (
	"context"
	"net/http"
	"net/url"
	"reflect"
	"runtime"
	"sync"
	"weak"
)

type peerKey struct{}

// ToPeer marks the context of a request whose URL has the address that another process has published.
func ToPeer(ctx context.Context, address string) context.Context {
	return context.WithValue(ctx, peerKey{}, address)
}

// Transport returns a round tripper that prefers a direct connection for the requests marked by [ToPeer]. It uses base, or
// [http.DefaultTransport] if base is nil. It returns base itself unless that is an [http.Transport] with [http.ProxyFromEnvironment].
func Transport(base http.RoundTripper) http.RoundTripper {
	if base == nil {
		base = http.DefaultTransport
	}
	if t, ok := base.(*http.Transport); ok && reflect.ValueOf(t.Proxy).Pointer() == reflect.ValueOf(http.ProxyFromEnvironment).Pointer() {
		return transport{t}
	}
	return base
}

type transport struct{ base *http.Transport }

func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Context().Value(peerKey{}) != r.URL.Host || !applies(r.URL) {
		return t.base.RoundTrip(r)
	}
	// Without TLS, a proxy is told only the Host header, so it cannot find an address that differs from it.
	if d := directFor(t.base); r.URL.Scheme == "http" && r.Host != "" && r.Host != r.URL.Host || d.reaches(r.Context(), r.URL.Host) {
		return d.RoundTrip(r)
	}
	return t.base.RoundTrip(r)
}

// applies reports whether the environment names a proxy for a URL.
func applies(u *url.URL) bool {
	proxy, err := http.ProxyFromEnvironment(&http.Request{URL: u})
	return proxy != nil || err != nil
}

// copies has a *direct for each transport that is still in use, by weak pointer, so that calls share connections.
var copies sync.Map

func directFor(base *http.Transport) *direct {
	key := weak.Make(base)
	if d, ok := copies.Load(key); ok {
		return d.(*direct)
	}
	clone := base.Clone()
	clone.Proxy, clone.TLSNextProto = nil, nil // an inherited handler of HTTP/2 would use the connections of base
	clone.ForceAttemptHTTP2 = base.TLSNextProto["h2"] != nil
	d, loaded := copies.LoadOrStore(key, &direct{Transport: clone, probes: map[string]*probe{}})
	if !loaded {
		runtime.AddCleanup(base, func(clone *http.Transport) { copies.Delete(key); clone.CloseIdleConnections() }, clone)
	}
	return d.(*direct)
}
