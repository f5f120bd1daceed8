// Package webproxy_test calls a sharded service with HTTP_PROXY and HTTPS_PROXY set. It is a package of its own, because
// a process reads these variables only once.
package webproxy_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"sync"
	"testing"
)

// proxy is a web proxy that reaches only the addresses in behind.
type proxy struct {
	behind sync.Map // the listener's address, by published address
}

var (
	web       proxy
	webServer = sync.OnceValue(func() *httptest.Server { return httptest.NewServer(&web) })
)

func useProxy(t *testing.T) {
	for name, value := range map[string]string{"HTTP_PROXY": webServer().URL, "HTTPS_PROXY": webServer().URL, "NO_PROXY": ".svc"} {
		t.Setenv(name, value)
	}
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch to, ok := p.behind.Load(r.Host); {
	case !ok:
		w.WriteHeader(http.StatusBadGateway)
	case r.Method == http.MethodConnect:
		tunnel(w, to.(string))
	default:
		(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.Out.URL.Host = to.(string) }}).ServeHTTP(w, r)
	}
}

func tunnel(w http.ResponseWriter, to string) {
	far, err := net.Dial("tcp", to)
	if err != nil {
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	near, _, _ := http.NewResponseController(w).Hijack() // HTTP/1 always allows it
	_, _ = io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
	go func() { _, _ = io.Copy(far, near); _ = far.Close() }()
	_, _ = io.Copy(near, far)
	_ = near.Close()
}
