package main

import (
	"log/slog"
	"net/http"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/network/renewal"
)

// Any command may run for longer than its certificate lasts, so all lasting connections to nodes come from this file.

// renewingDialer returns the dialer of the command's client.
func (a *asker) renewingDialer() client.Dialer {
	dial := func(address string) (renewal.Conn, error) { return a.dial(address, a.currentTLS) }
	if r := a.trackRenewal(); r != nil {
		dial = r.Dialer(dial)
	}
	return func(address string) (client.Conn, error) { return dial(address) }
}

// renewingTransport returns the transport of the page's proxy, with the command's credential.
func (a *asker) renewingTransport(base http.RoundTripper) http.RoundTripper {
	r := a.trackRenewal()
	template, standard := base.(*http.Transport)
	if r == nil || !standard {
		return a.notingRefusal(base)
	}
	return r.Transport(func() http.RoundTripper {
		own := template.Clone()
		own.IdleConnTimeout = time.Minute // closes the connections that were busy during a renewal
		return a.notingRefusal(own)
	})
}

// trackRenewal returns nil if the command presents no certificate. The tracker logs nothing, because status reports a
// certificate that is due, and cron would mail a warning from every other command.
func (a *asker) trackRenewal() *renewal.Tracker {
	if len(a.tls.Certificates) == 0 {
		return nil
	}
	return renewal.New(func() (from, until time.Time) {
		leaf := a.currentTLS().Certificates[0].Leaf
		return leaf.NotBefore, leaf.NotAfter
	}, slog.New(slog.DiscardHandler))
}
