package page

import (
	"crypto/rand"
	"net"
	"net/http"
)

// Server serves the page to the browsers of this machine.
type Server struct {
	http *http.Server
	key  string
}

// Listen passes the requests of this machine's browsers to a handler, such as [Proxy], until the server is closed.
// It does not use TLS, so address must be a loopback address. Changes always need the key in [Server.Link].
func Listen(address string, readers Readers, handler http.Handler) (*Server, error) {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	key := rand.Text()
	server := newServer(onlyLocal(requireKey(key, readers, handler)))
	server.Addr = listener.Addr().String()
	go func() { _ = server.Serve(listener) }() // until it is closed
	return &Server{http: server, key: key}, nil
}

// URL returns the page's address, without a path or the key.
func (s *Server) URL() string { return "http://" + s.http.Addr }

// Link returns the page's address with its key, which is a secret. The key is in the fragment, which browsers do not send.
func (s *Server) Link() string { return s.URL() + "/#key=" + s.key }

// Close stops the server and ends its connections.
func (s *Server) Close() error { return s.http.Close() }

// onlyLocal refuses the requests that other sites make a browser send.
func onlyLocal(handler http.Handler) http.Handler {
	sameSite := http.NewCrossOriginProtection().Handler(handler)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !local(r.Host) {
			http.Error(w, "this page is served only to browsers on this machine; open it at http://localhost", http.StatusForbidden)
			return
		}
		sameSite.ServeHTTP(w, r)
	})
}

// local reports whether a browser was sent here by an address of this machine, and not by a name of somebody else's that
// resolves to it, whose pages would count as ours.
func local(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
