package shards

import (
	"errors"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/adapters/route"
)

const (
	// hopHeader marks a request that another worker has forwarded, so that the owner can remove what the hop added.
	hopHeader = "leadership-forwarded"
	// plainHop and encodingHop are its values. With the second, any Accept-Encoding comes from the hop's [http.Transport].
	plainHop, encodingHop = "plain", "adds-accept-encoding"
	// presetHeader names the response headers that the owner's middleware has set before the handler ran. If one of them does not
	// arrive, the handler has removed it.
	presetHeader = "leadership-preset"
)

// connectionHeaders are response headers that a hop removes, whatever the owner's handler does.
var connectionHeaders = []string{"Connection", "Content-Encoding", "Keep-Alive", "Proxy-Authenticate", "Trailer", "Transfer-Encoding", "Upgrade"}

// ingressHeaders describe the original request. [httputil.ReverseProxy] removes or overwrites them.
var ingressHeaders = []string{"Forwarded", "X-Forwarded-Host", "X-Forwarded-Proto"}

// forward passes a request on to its shard's owner.
func forward(w http.ResponseWriter, r *http.Request, to http.RoundTripper) {
	// The proxy would add the owner's headers to those of this process's middleware, and discard the latter after a 1xx response.
	local := w.Header().Clone()
	clear(w.Header())
	compresses := local.Get("Content-Encoding") != "" // whatever is written to w, so the body must arrive plain
	proxy := httputil.ReverseProxy{
		Transport: to,
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL, p.Out.Trailer = requestedURL(r), r.Trailer // the trailer's values arrive after the body
			describeCaller(p)
			p.Out.Header.Set(hopHeader, plainHop)
			if compresses || r.Header.Get("Accept-Encoding") == "" {
				p.Out.Header.Del("Accept-Encoding")
				p.Out.Header.Set(hopHeader, encodingHop)
			}
		},
		ModifyResponse: func(answer *http.Response) error {
			maps.Copy(w.Header(), notReplaced(local, answer.Header))
			answer.Header.Del(presetHeader)
			if compresses {
				answer.Header.Del("Content-Length")
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			maps.Copy(w.Header(), local)
			code := http.StatusBadGateway
			if errors.Is(err, route.ErrCordoned) {
				code = http.StatusServiceUnavailable
			}
			http.Error(w, err.Error(), code)
		},
	}
	proxy.ServeHTTP(w, r)
}

// namePreset sets [presetHeader] in the response to a forwarded request.
func namePreset(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get(hopHeader) == "" {
		return
	}
	var names []string
	for name := range w.Header() {
		if name = http.CanonicalHeaderKey(name); !slices.Contains(connectionHeaders, name) {
			names = append(names, name)
		}
	}
	if slices.Sort(names); len(names) > 0 {
		w.Header().Set(presetHeader, strings.Join(names, ","))
	}
}

// notReplaced returns the response headers of this process's middleware that the owner has not repeated, replaced or removed.
func notReplaced(local, owners http.Header) http.Header {
	kept, preset := http.Header{}, strings.Split(owners.Get(presetHeader), ",")
	for name, values := range local {
		if len(owners.Values(name)) == 0 && slices.Contains(preset, http.CanonicalHeaderKey(name)) {
			values = nil
		}
		kept[name] = slices.DeleteFunc(slices.Clone(values), func(ours string) bool {
			return slices.ContainsFunc(owners.Values(name), func(theirs string) bool { return replaces(name, theirs, ours) })
		})
	}
	return kept
}

// replaces reports whether one value of a response header makes another unnecessary.
func replaces(header, value, other string) bool {
	switch http.CanonicalHeaderKey(header) {
	case "Set-Cookie":
		name, _, _ := strings.Cut(value, "=")
		return strings.HasPrefix(other, name+"=")
	case "Vary", "Link", "Via", "Server-Timing", "Access-Control-Expose-Headers": // each layer adds to these lists
		return value == other
	}
	return true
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
	callers := append(slices.Clone(p.In.Header["X-Forwarded-For"]), hostOf(p.In.RemoteAddr))
	p.Out.Header.Set("X-Forwarded-For", strings.Join(callers, ", "))
	for _, name := range ingressHeaders {
		p.Out.Header[name] = p.In.Header[name]
	}
}

// hostOf accepts an address whose port middleware has removed. A caller on a Unix socket has no address, but still needs an
// entry, or it could choose the last one itself.
func hostOf(remoteAddr string) string {
	if host, _, err := net.SplitHostPort(remoteAddr); err == nil {
		return host
	}
	if ip, err := netip.ParseAddr(strings.Trim(remoteAddr, "[] ")); err == nil {
		return ip.String()
	}
	return "unknown"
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
