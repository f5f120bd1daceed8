package s3

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/xml"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/internal/network/resolve"
)

const (
	headerWithin  = 10 * time.Second       // before a connection that says nothing is given up
	agreeWithin   = 100 * time.Millisecond // to a conditional write, before its content is sent anyway
	connections   = 16
	maxErrorBytes = 64 << 10
)

// dial has a timeout of its own, because net/http lets an attempt continue after its request has ended.
var dial = resolve.Dialer(&net.Dialer{Timeout: headerWithin})

// Addresses lets [stores.Open] resolve the endpoint, or the proxy that leads to it.
func (b *bucket) Addresses() []string {
	endpoint := b.client.EndpointURL()
	proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: endpoint}) // the first request reports an invalid setting
	to := cmp.Or(proxy, endpoint)
	return []string{net.JoinHostPort(to.Hostname(), to.Port())}
}

// transport sends the library's requests with the current TLS settings.
type transport struct {
	credentials stores.Credentials
	dial        resolve.DialFunc

	mu   sync.Mutex
	tls  *tls.Config // with which pool was made
	pool *http.Transport
}

// current returns the connection pool, which is replaced when the TLS settings change.
func (t *transport) current() *http.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()
	if config := t.credentials.Current().TLS; t.pool == nil || config != t.tls {
		if t.pool != nil {
			t.pool.CloseIdleConnections()
		}
		t.tls, t.pool = config, &http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, MaxIdleConnsPerHost: connections, DialContext: t.dial,
			IdleConnTimeout: time.Minute, ResponseHeaderTimeout: headerWithin, DisableCompression: true, ExpectContinueTimeout: agreeWithin,
			TLSNextProto: map[string]func(string, *tls.Conn) http.RoundTripper{}, // HTTP/2 would go on using a connection that is dead
		}
	}
	return t.pool
}

// unquotedTag is the context key of an ETag to send as If-Match without quotes, which the library cannot do.
type unquotedTag struct{}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPut {
		r = r.Clone(r.Context())
		if tag, ok := r.Context().Value(unquotedTag{}).(string); ok {
			r.Header.Set("If-Match", tag)
		}
		// Without this, the storage may close the connection on a write that it refuses, and its answer is lost.
		if r.Header.Get("If-Match") != "" || r.Header.Get("If-None-Match") != "" {
			r.Header.Set("Expect", "100-continue")
		}
	}
	response, err := t.current().RoundTrip(r)
	if err == nil && fromProxy(response) {
		_ = response.Body.Close()
		return nil, fmt.Errorf("the response (%s) is not from object storage: check the endpoint, and any proxy in front of the storage", response.Status)
	}
	return response, err
}

// fromProxy reports whether a response is a proxy's own page, which the library would mistake for a missing object, a
// missing permission or an object's content. The body stays readable.
func fromProxy(r *http.Response) bool {
	switch r.StatusCode {
	case http.StatusOK:
		return r.Request.Method == http.MethodGet && strings.HasPrefix(r.Header.Get("Content-Type"), "text/html")
	case http.StatusNotFound, http.StatusForbidden:
		if r.Request.Method == http.MethodHead { // no response to it has a body
			return false
		}
		body, _ := io.ReadAll(io.LimitReader(r.Body, maxErrorBytes)) // a truncated body does not parse
		_ = r.Body.Close()
		r.Body = io.NopCloser(bytes.NewReader(body))
		var refusal struct {
			XMLName xml.Name `xml:"Error"`
			Code    string
		}
		return xml.Unmarshal(body, &refusal) != nil || refusal.Code == ""
	}
	return false
}
