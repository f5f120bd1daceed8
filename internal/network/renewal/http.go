package renewal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
)

// Transport returns a round tripper for requests to the nodes' HTTP API. After a renewal it takes a new one from open, which must
// share no connection with the earlier ones. Their event streams then end, and their other requests finish.
func (r *Tracker) Transport(open func() http.RoundTripper) http.RoundTripper {
	r.call = func(ctx context.Context, origin string) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, origin+"/control/nodes", nil)
		if err != nil {
			return err
		}
		request.Close = true
		response, err := open().RoundTrip(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("the node answered %s", response.Status)
		}
		return nil
	}
	return &datedTransport{renewal: r, open: open}
}

type datedTransport struct {
	renewal *Tracker
	open    func() http.RoundTripper

	mu         sync.Mutex
	generation *generation
	base       http.RoundTripper
}

// current returns the round tripper of the current generation.
func (t *datedTransport) current(origin string) (http.RoundTripper, *generation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if g := t.renewal.generation(origin, false); g != t.generation {
		if t.base != nil {
			(&http.Client{Transport: t.base}).CloseIdleConnections()
		}
		t.base, t.generation = t.open(), g
	}
	return t.base, t.generation
}

func (t *datedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	origin := r.URL.Scheme + "://" + r.URL.Host
	base, g := t.current(origin)
	response, err := base.RoundTrip(r)
	if err == nil && strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		body := &datedBody{ReadCloser: response.Body}
		body.ctx, body.end = context.WithCancelCause(r.Context())
		t.renewal.endWith(body.ctx, origin, g, func() { body.end(ErrRenewed); _ = body.ReadCloser.Close() })
		response.Body = body
	}
	return response, err
}

// datedBody is an event stream that ends with its generation.
type datedBody struct {
	io.ReadCloser
	ctx context.Context
	end context.CancelCauseFunc
}

// Read ends the stream in order, so that a proxy does not abort its own response.
func (b *datedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && errors.Is(context.Cause(b.ctx), ErrRenewed) {
		err = io.EOF
	}
	return n, err
}

func (b *datedBody) Close() error {
	b.end(nil)
	return b.ReadCloser.Close()
}
