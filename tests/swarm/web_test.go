package swarm

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"slices"
	"time"

	"github.com/omnirelay/leadership/internal/system/backoff"
)

var (
	errRefused = errors.New("connection refused")
	errReset   = errors.New("connection reset")
	errHungUp  = errors.New("the caller has hung up")
)

// web carries the HTTP requests of a process to the others.
type web struct{ from *proc }

func (n web) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		body = must(io.ReadAll(r.Body))
		r.Body.Close()
	}
	to, server, err := n.connect(r)
	if err != nil {
		return nil, err
	}
	ctx, hangUp := context.WithCancelCause(context.Background())
	defer hangUp(errHungUp)
	received, answer, served := r.Clone(ctx), httptest.NewRecorder(), make(chan struct{})
	received.Body, received.GetBody, received.RequestURI = io.NopCloser(bytes.NewReader(body)), nil, r.URL.RequestURI()
	w := n.from.w
	w.running.Go(func() {
		defer close(served)
		server.ServeHTTP(answer, received)
	})
	select {
	case <-served:
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	if !n.travel(r.Context(), to) || to.dead.Load() {
		<-r.Context().Done() // a machine that has vanished resets no connection
		return nil, r.Context().Err()
	}
	var c *order
	if w.with(func() { c = w.orders[string(body)] }); c != nil && c.breaks && answer.Code == http.StatusOK {
		return nil, errReset
	}
	return answer.Result(), nil
}

func (n web) connect(r *http.Request) (to *proc, server *http.ServeMux, err error) {
	w, trace := n.from.w, httptrace.ContextClientTrace(r.Context())
	if trace != nil {
		trace.GetConn(r.URL.Host)
	}
	w.with(func() {
		if i := slices.IndexFunc(w.procs, func(p *proc) bool { return p.name == r.URL.Hostname() && !p.dead.Load() }); i >= 0 {
			to = w.procs[i]
		}
	})
	if to == nil || n.from.dead.Load() {
		return nil, nil, errRefused
	}
	if !n.travel(r.Context(), to) {
		return nil, nil, r.Context().Err()
	}
	if server = to.server.Load(); server == nil {
		return nil, nil, errRefused
	}
	if trace != nil {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	return to, server, nil
}

// travel carries one message, unless ctx ends first.
func (n web) travel(ctx context.Context, to *proc) bool {
	for wait := n.from.roundTrip / 2; backoff.Sleep(ctx, wait); wait = time.Second / 10 {
		if !to.cut.Load() && !n.from.cut.Load() {
			return true
		}
	}
	return false
}
