package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	// firstOpenWithin is how long a node waits for its store before it starts without.
	firstOpenWithin = 2 * time.Second
	openWithin      = 10 * time.Second
	openPause       = 200 * time.Millisecond // after the first failure, then longer
	maxOpenPause    = 2 * time.Second
)

// lateStore is a store that need not be reachable yet: a node comes up, says what it
// lacks, and goes on when the server is there.
type lateStore struct {
	open func(context.Context) (Store, error)

	mu     sync.Mutex
	store  Store
	reason error         // why it is not open
	there  chan struct{} // closed when it is
}

// newLateStore tries once to open the configured store. It refuses one that is unfit.
func newLateStore(ctx context.Context, open func(context.Context) (Store, error)) (*lateStore, error) {
	l := &lateStore{there: make(chan struct{}), open: open}
	err := l.try(ctx, firstOpenWithin)
	if corestore.IsUnfit(err) {
		return nil, err
	}
	return l, nil
}

func (l *lateStore) try(ctx context.Context, within time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	s, err := l.open(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reason = err; err == nil {
		if log, trims := s.(interface{ KeepWholeTrail() }); trims {
			log.KeepWholeTrail() // the node applies the configured retention instead
		}
		l.store = s
		close(l.there)
	}
	return err
}

// run tries until the store is open or ctx ends. The error is that of a store which
// must not be used.
func (l *lateStore) run(ctx context.Context) error {
	pauses := backoff.Policy{First: openPause, Max: maxOpenPause}
	for failures := 1; !l.isOpen() && backoff.Sleep(ctx, pauses.Delay(failures)); failures++ {
		if err := l.try(ctx, openWithin); corestore.IsUnfit(err) {
			return fmt.Errorf("the store is not safe to use: %w", err)
		}
	}
	return nil
}

func (l *lateStore) isOpen() bool {
	select {
	case <-l.there:
		return true
	default:
		return false
	}
}

// Do waits for the store as long as the call may take.
func (l *lateStore) Do(ctx context.Context, c *corestore.Call) *corestore.Reply {
	if l.isOpen() {
		return l.store.Do(ctx, c)
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	select {
	case <-l.there:
		return l.store.Do(ctx, c)
	case <-ctx.Done():
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return &corestore.Reply{ID: c.ID, Status: corestore.Failed, Text: fmt.Sprintf("unreachable since this node started: %v", l.reason)}
}

// Close closes the store. run and all calls must have returned.
func (l *lateStore) Close() error {
	if !l.isOpen() {
		return nil
	}
	return l.store.Close()
}
