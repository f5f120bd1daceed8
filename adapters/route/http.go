package route

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/internal/network/webproxy"
)

// maxKeptBody is the longest body, in bytes, that is copied so that it can be sent again.
const maxKeptBody = 1 << 20

// Handler passes a request from [Table.Transport] to next if this process serves the leadership that the request names;
// see [Gate.Do]. It answers other requests with 421 Misdirected Request.
func (g *Gate) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		scope, fence := destination(r.Header.Values)
		if refused := g.DoRequest(w, r, scope, fence, next); refused != nil {
			w.Header().Set(FenceHeader, decimal(fence))
			http.Error(w, refused.Error(), http.StatusMisdirectedRequest)
		}
	})
}

// DoRequest is [Gate.Do] for an HTTP handler. It returns a refusal without writing it. Reads and writes fail one second
// after the request's context ends, so that a slow caller cannot delay a handover.
func (g *Gate) DoRequest(w http.ResponseWriter, r *http.Request, scope string, fence uint64, next http.Handler) error {
	return g.Do(r.Context(), scope, fence, func(ctx context.Context) error {
		var cut sync.Once
		defer cut.Do(func() {}) // w is not to be touched after the return
		defer context.AfterFunc(ctx, func() {
			time.AfterFunc(linger, func() {
				cut.Do(func() {
					c := http.NewResponseController(w)
					_, _ = c.SetReadDeadline(time.Now()), c.SetWriteDeadline(time.Now()) // not every writer has them
				})
			})
		})()
		next.ServeHTTP(w, r.WithContext(ctx))
		return nil
	})
}

// Transport returns a round tripper that sends every request to the leader of a scope, whatever host the URL names. It
// uses base, or [http.DefaultTransport] if base is nil. If that is an [http.Transport] with [http.ProxyFromEnvironment], a
// copy without the proxy is used for every leader that accepts a direct connection.
//
// A request waits for a leader until its context ends, or for 10 seconds if it has no deadline. It is retried if it was
// misrouted or got no connection, unless its body has no GetBody and is larger than 1 MiB or of unknown length. A
// request that a leader may have handled is not retried; see [ErrReplaced]. However, net/http itself retries idempotent
// requests such as GET when a connection breaks.
func (t *Table) Transport(scope string, base http.RoundTripper) http.RoundTripper {
	return &transport{t, scope, webproxy.Transport(base)}
}

type transport struct {
	table *Table
	scope string
	base  http.RoundTripper
}

func (t *transport) RoundTrip(r *http.Request) (answer *http.Response, err error) {
	r = r.WithContext(r.Context()) // a copy
	if err := keepBody(r); err != nil {
		return nil, err
	}
	repeatable, sent := r.Body == nil || r.Body == http.NoBody || r.GetBody != nil, false
	err = t.table.call(r.Context(), t.scope, func(to *row) (again bool, err error) {
		if err := to.reachable(); err != nil {
			return false, err
		}
		if sent && r.GetBody != nil {
			if r.Body, err = r.GetBody(); err != nil {
				return false, err
			}
		}
		sent = true
		answer, again, err = t.send(r, to) //nolint:bodyclose // the caller does
		return again && repeatable, err
	})
	if !sent && r.Body != nil {
		r.Body.Close() // as a RoundTripper must
	}
	return answer, err
}

// keepBody makes a short body repeatable, such as that of a request that is forwarded.
func keepBody(r *http.Request) error {
	if r.Body == nil || r.GetBody != nil || r.ContentLength <= 0 || r.ContentLength > maxKeptBody {
		return nil
	}
	defer r.Body.Close()
	body, err := io.ReadAll(io.LimitReader(r.Body, maxKeptBody+1))
	r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	r.Body, _ = r.GetBody()
	return err
}

// send makes one attempt. again means that no handler has seen it, or that net/http itself was repeating it.
func (t *transport) send(r *http.Request, to *row) (_ *http.Response, again bool, err error) {
	ctx, release := to.bound(r.Context())
	var connecting atomic.Bool
	trailer := r.Trailer
	r = r.Clone(httptrace.WithClientTrace(webproxy.ToPeer(ctx, to.Address), &httptrace.ClientTrace{
		GetConn: func(string) { connecting.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { connecting.Store(false) },
	}))
	r.Trailer = trailer // its values are set while the body is read, so a copy would miss them
	r.URL.Host = to.Address
	r.Header.Set(ScopeHeader, to.Scope)
	r.Header.Set(FenceHeader, decimal(to.FenceToken))
	answer, err := t.base.RoundTrip(r)
	switch {
	case err != nil:
		if again = connecting.Load(); !again && replaced(ctx) {
			err = fmt.Errorf("route: %s: %w", to.Scope, ErrReplaced)
		}
	case answer.StatusCode == http.StatusMisdirectedRequest && answer.Header.Get(FenceHeader) == decimal(to.FenceToken):
		answer.Body.Close()
		again, err = true, &MisroutedError{to.Scope, to.FenceToken}
	case answer.StatusCode == http.StatusSwitchingProtocols: // the connection is the caller's now
		release()
		return answer, false, nil
	default:
		answer.Body = &answerBody{answer.Body, release}
		return answer, false, nil
	}
	release()
	return nil, again, err
}

// answerBody ends an attempt when it is closed.
type answerBody struct {
	io.ReadCloser
	release func()
}

func (b *answerBody) Close() error {
	defer b.release()
	return b.ReadCloser.Close()
}
