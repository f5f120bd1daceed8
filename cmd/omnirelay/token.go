package main

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"sync"

	"github.com/omnirelay/leadership/internal/network/watched"
)

// tokenFile sends a file's current bearer token with every call.
type tokenFile struct{ *watched.Files[string] }

func (t tokenFile) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{"authorization": "Bearer " + t.Get()}, nil
}

func (tokenFile) RequireTransportSecurity() bool { return true }

// tokenPath returns the file of the command's bearer token, or "".
func (a *asker) tokenPath() string {
	if a.token == nil {
		return ""
	}
	return a.cluster.Clients[a.presented].TokenFile
}

// withToken returns a transport that adds the command's bearer token, if it has one.
func (a *asker) withToken(base http.RoundTripper) http.RoundTripper {
	if a.token == nil {
		return base
	}
	return tokenTransport{base: base, token: a.token}
}

// notingRefusal is withToken for a command that passes answers on without reading them. It names the token's file at the first refusal.
func (a *asker) notingRefusal(base http.RoundTripper) http.RoundTripper {
	if a.token == nil {
		return base
	}
	return tokenTransport{base, a.token, sync.OnceFunc(func() { a.note("a node refused a request; the token is from the file %s", a.tokenPath()) })}
}

// connectHTTP returns a connection to a node's URL, with the command's credential.
func (a *asker) connectHTTP(url string, config func() *tls.Config) *httpConn {
	conn := newHTTPConn(url, config)
	conn.client.Transport = a.withToken(conn.client.Transport)
	return conn
}

type tokenTransport struct {
	base    http.RoundTripper
	token   *watched.Files[string]
	refused func() // may be nil
}

func (t tokenTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Scheme != "https" {
		return nil, errors.New("a bearer token is never sent without TLS; use an https URL")
	}
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+t.token.Get())
	response, err := t.base.RoundTrip(r)
	if err == nil && t.refused != nil && (response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden) {
		t.refused()
	}
	return response, err
}

func (t tokenTransport) CloseIdleConnections() {
	(&http.Client{Transport: t.base}).CloseIdleConnections()
}
