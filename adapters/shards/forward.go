package shards

import (
	"errors"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"

	"github.com/omnirelay/leadership/adapters/route"
)

const (
	// hopHeader marks a request that another worker has forwarded, so that the owner can remove what the hop added.
	hopHeader = "leadership-forwarded"
	// plainHop and encodingHop are its values. With the second, any Accept-Encoding comes from the hop's [http.Transport].
	plainHop, encodingHop = "plain", "adds-accept-encoding"
)

// ingressHeaders describe the original request. [httputil.ReverseProxy] removes or overwrites them.
var ingressHeaders = []string{"Forwarded", "X-Forwarded-Host", "X-Forwarded-Proto"}

// forward passes a request on to its shard's owner.
func forward(w http.ResponseWriter, r *http.Request, to http.RoundTripper) {
	proxy := httputil.ReverseProxy{
		Transport: to,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL, p.Out.Trailer = requestedURL(r), r.Trailer // the trailer's values arrive after the body
			describeCaller(p)
			p.Out.Header.Set(hopHeader, plainHop)
			if r.Header.Get("Accept-Encoding") == "" {
				p.Out.Header.Set(hopHeader, encodingHop)
			}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			code := http.StatusBadGateway
			if errors.Is(err, route.ErrCordoned) {
				code = http.StatusServiceUnavailable
			}
			http.Error(w, err.Error(), code)
		},
	}
	proxy.ServeHTTP(w, r)
}

// requestedURL returns the URL as it was before [http.StripPrefix] and the like, which the owner runs too.
func requestedURL(r *http.Request) *url.URL {
	u, err := url.ParseRequestURI(r.RequestURI)
	if err != nil {
		u = new(*r.URL)
	} else if u.RawPath != u.EscapedPath() && fitsRequestLine(u.RawPath) {
		u.Opaque = u.RawPath // net/url would escape this path differently
	}
	if u.Scheme = "http"; r.TLS != nil {
		u.Scheme = "https"
	}
	return u
}

// fitsRequestLine reports whether a path can be sent as it is. HTTP/2 can deliver a space, and net/url reads a leading // as a host.
func fitsRequestLine(path string) bool {
	return !strings.Contains(path, " ") && !strings.HasPrefix(path, "//")
}

// describeCaller keeps what an ingress said about a request, and appends the caller's address to X-Forwarded-For.
func describeCaller(p *httputil.ProxyRequest) {
	p.Out.Header["X-Forwarded-For"] = p.In.Header["X-Forwarded-For"]
	p.SetXForwarded()
	for _, name := range ingressHeaders {
		p.Out.Header[name] = p.In.Header[name]
	}
}

// asFirstReceived returns r without the headers that only served its hop between workers.
func asFirstReceived(r *http.Request) *http.Request {
	hop := r.Header.Get(hopHeader)
	if hop == "" {
		return r
	}
	r = r.WithContext(r.Context()) // a copy that shares the trailer
	r.Header = r.Header.Clone()
	for _, name := range []string{hopHeader, route.ScopeHeader, route.FenceHeader} {
		r.Header.Del(name)
	}
	if hop == encodingHop {
		r.Header.Del("Accept-Encoding")
	}
	return r
}
