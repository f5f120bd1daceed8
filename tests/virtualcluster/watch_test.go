package virtualcluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
)

const scope = "job/a"

// ledWithin is how long the scope may be without a leader while all but one machine are well:
// a lease, and what it takes to find another registrar.
const ledWithin = core.DefaultMaxElectionWindow

// watch sees every leadership of the scope.
type watch struct {
	t   testing.TB
	ttl time.Duration // the longest of a member; 0: the default

	mu       sync.Mutex
	latest   leadership
	breaches []string
}

type leadership struct {
	who   string
	ctx   context.Context // of its function
	fence uint64
}

func (w *watch) breach(format string, a ...any) {
	w.breaches = append(w.breaches, fmt.Sprintf(format, a...))
}

// stand has a member stand for the scope until the test ends.
func (w *watch) stand(m *client.Client) {
	done := make(chan error, 1)
	go func() { done <- m.Run(w.t.Context(), []client.Scope{{ID: scope}}, w.lead) }()
	w.t.Cleanup(func() {
		if err := <-done; err != nil && !errors.Is(err, client.ErrClosed) {
			w.t.Errorf("%s: %v", m.MemberID(), err)
		}
	})
}

// lead is the function of every member. One acts at a time, and fences rise.
func (w *watch) lead(ctx context.Context, t client.Token) error {
	w.mu.Lock()
	if before := w.latest; before.ctx != nil && before.ctx.Err() == nil {
		w.breach("%s leads beside %s", t.LeaderID, before.who)
	}
	if t.Fence <= w.latest.fence {
		w.breach("%s leads under fence %d after %d", t.LeaderID, t.Fence, w.latest.fence)
	}
	w.latest = leadership{t.LeaderID, ctx, t.Fence}
	w.mu.Unlock()
	<-ctx.Done()
	return nil
}

// leader waits for somebody who leads, under a fence above one.
func (w *watch) leader(above uint64) leadership {
	for end := time.Now().Add(w.ttl + ledWithin); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		w.mu.Lock()
		now := w.latest
		w.mu.Unlock()
		if now.fence > above && now.ctx.Err() == nil {
			return now
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.breach("nobody leads within %v", w.ttl+ledWithin)
	return leadership{}
}

// over reports what did not hold.
func (w *watch) over() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, b := range w.breaches {
		w.t.Error(b)
	}
}
