package transport

import (
	"crypto/tls"
	"errors"
	"slices"

	"github.com/quic-go/quic-go"
)

// A client costs a node several times as much CPU time over QUIC as over TCP. A listener that falls behind with its handshakes
// therefore sends the clients that have a choice to TCP, where they can also wait for their turn.

const (
	// hasFallback is an ALPN name that a client offers beside "h3" if it can use HTTP/2 instead. No server selects it.
	hasFallback = "leadership-fallback"
	// maxBacklog is how many other connections may be waiting for their first call when such a client is accepted.
	maxBacklog = 16
	// declinedCode is how an error of GetConfigForClient reaches the client: the TLS alert internal_error (RFC 9001, section 4.8).
	declinedCode quic.TransportErrorCode = 0x100 + 80
)

// declining returns TLS settings that decline a client after its ClientHello, before the key exchange.
func (s *quicServer) declining(config *tls.Config) *tls.Config {
	return screened(config, func(hello *tls.ClientHelloInfo) error {
		others := len(s.begun) - 1
		if slices.Contains(hello.SupportedProtos, hasFallback) && others+s.admission.uncalled() > maxBacklog {
			return errCrowded
		}
		return nil
	})
}

// uncalled counts the connections that have not made a call yet.
func (a *admission) uncalled() (n int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, v := range a.strangers {
		if !v.called.Load() {
			n++
		}
	}
	return n
}

// declined reports whether a dial has reached a server that did not want the connection.
func declined(err error) bool {
	e, ok := errors.AsType[*quic.TransportError](err)
	return ok && e.Remote && (e.ErrorCode == declinedCode || e.ErrorCode == quic.ConnectionRefused)
}
