// Package download fetches small JSON documents, such as key sets, over HTTPS.
package download

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/text/inputfile"
	"github.com/omnirelay/leadership/internal/text/printable"
)

// Client holds the settings of a fetch. The zero value trusts the system's CAs.
type Client struct {
	TLS   *tls.Config
	Token string           // a bearer token; empty: none
	Dial  resolve.DialFunc // nil: the machine's network and web proxy
}

// Get returns the document at location. It cuts a longer one after most+1 bytes, which the caller must refuse.
func (c Client) Get(ctx context.Context, location string, most int) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Accept", "application/jwk-set+json, application/json")
	request.Header.Set("Cache-Control", "no-cache")
	if c.Token != "" {
		request.Header.Set("Authorization", "Bearer "+c.Token)
	}
	// A transport follows no redirect, which could lead to another party's content. Fetches are too rare to keep a connection.
	t := &http.Transport{TLSClientConfig: c.TLS.Clone(), DisableKeepAlives: true, ForceAttemptHTTP2: true, MaxResponseHeaderBytes: 16 << 10, DialContext: c.Dial}
	if c.Dial == nil {
		t.Proxy, t.DialContext = http.ProxyFromEnvironment, resolve.Dialer(&net.Dialer{})
	}
	defer t.CloseIdleConnections() // also ends a handshake with a silent server
	response, err := t.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the server answered %s; want 200", printable.Brief(response.Status))
	}
	data, err := io.ReadAll(io.LimitReader(response.Body, int64(most)+1))
	if err != nil || len(data) > most {
		return data, err
	}
	if data, err = inputfile.Decode(data); err != nil {
		return nil, NotTextError{err}
	}
	return data, nil
}

// NotTextError says that the server sent a whole document, which is not text.
type NotTextError struct{ error }
