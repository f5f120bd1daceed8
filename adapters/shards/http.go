package shards

import (
	"fmt"
	"net/http"
	"time"

	"github.com/omnirelay/leadership/adapters/route"
)

// exitsWithin is how long after the end of [Set.Run] a process is taken to be about to exit.
const exitsWithin = time.Minute

// Transport returns a round tripper that sends each request to the owner of its key. It otherwise behaves like
// [route.Table.Transport].
func (s *Set) Transport(key func(*http.Request) string, base http.RoundTripper) http.RoundTripper {
	return roundTripper(func(r *http.Request) (*http.Response, error) {
		return s.table().Transport(s.Scope(s.Of(key(r))), base).RoundTrip(r)
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Handler runs next in the process that owns the request's key, as [Set.Do] does, so callers can send a request to any
// process. Other processes forward it once through base, or through [http.DefaultTransport] if base is nil. They use
// TLS if the request arrived over TLS, and answer 502 if forwarding fails, or 503 if the shard is cordoned.
//
// The request that next sees has the same host, URL, headers, body and trailers whichever process was called. RemoteAddr, TLS,
// Proto, the framing of the body and hop-by-hop headers describe the last connection. Like any proxy, a hop therefore appends its
// caller's address to X-Forwarded-For. Any caller can send X-Forwarded-Host, X-Forwarded-Proto and Forwarded, so trust them only
// behind an ingress that sets them.
//
// Middleware around the handler runs in both processes. A response header of the owner replaces the one that the forwarding
// process had set, except that cookies of other names and further values of lists such as Vary are kept. A header that next
// removes stays removed.
//
// For a minute after [Set.Run] or [Set.RunAndDrain] has returned, each response ends its connection. The caller's next request then
// reaches another worker, instead of racing this one's exit.
//
// If key reads the body, it must put an unread copy back.
func (s *Set) Handler(key func(*http.Request) string, base http.RoundTripper, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if stopped := s.stoppedAt.Load(); stopped != nil && time.Since(*stopped) < exitsWithin {
			w.Header().Set("Connection", "close")
		}
		shard := s.Of(key(r))
		timed := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			s.meters[shard].add(1)
			defer s.meters[shard].add(-1)
			namePreset(w, r)
			next.ServeHTTP(w, asFirstReceived(r))
		})
		switch scope := s.Scope(shard); r.Header.Get(route.ScopeHeader) {
		case scope:
			s.gate.Handler(timed).ServeHTTP(w, r)
		case "":
			if s.gate.DoRequest(w, r, scope, 0, timed) != nil {
				forward(w, r, s.table().Transport(scope, base))
			}
		default:
			http.Error(w, fmt.Sprintf("%s: the key belongs to %s, one of %d shards", route.ScopeHeader, scope, s.count), http.StatusBadRequest)
		}
	})
}
