package direct

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	// linger keeps the connection of a copy that stands by for the calls that follow a fetch at once.
	linger = 10 * time.Millisecond
	// A copy that stands by reads the store at a tenth of the time that it has waited, within these bounds.
	minStandbyPoll, maxStandbyPoll = 2 * time.Second, 4 * time.Second
	// lockedOutAfter is how long a store must refuse the login before waiters give up. A password file may be in rotation.
	lockedOutAfter = 10 * time.Second
)

// connection is the copy's way to the store. While the copy stands by, it is open only during calls.
type connection struct {
	open    func(context.Context, *slog.Logger) (*stores.Log, error)
	changed func() // is called for the store's notifications
	opening *semaphore.Weighted

	volatile atomic.Bool // [stores.Log.Volatile] after the latest call

	mu           sync.Mutex
	log          *stores.Log // nil: not open
	stopWatching func()      // nil: the log is not being watched
	users        int
	standbySince time.Time // zero: the copy does not stand by
	longestPoll  time.Duration
	refusal      error // why the store keeps refusing new connections
	refusedSince time.Time
	idle         *time.Timer
	closed       bool
	closing      sync.WaitGroup
}

func newConnection(open func(context.Context, *slog.Logger) (*stores.Log, error), changed func()) *connection {
	return &connection{open: open, changed: changed, opening: semaphore.NewWeighted(1)}
}

// acquire opens the log if necessary. The caller must call release unless it fails.
func (c *connection) acquire(ctx context.Context, logger *slog.Logger) (*stores.Log, error) {
	if err := c.opening.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer c.opening.Release(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.log == nil && !c.closed {
		c.mu.Unlock()
		log, err := c.open(ctx, logger)
		c.mu.Lock()
		if c.noteRefusal(err); err != nil {
			return nil, err
		}
		c.log = log
	}
	if c.closed {
		return nil, errors.New("the copy has stopped")
	}
	c.users++
	c.adjust()
	return c.log, nil
}

// noteRefusal takes the result of an attempt to open the log. mu is held.
func (c *connection) noteRefusal(err error) {
	if c.refusal == nil {
		c.refusedSince = time.Now()
	}
	if c.refusal = nil; store.IsUnfit(err) {
		c.refusal = err
	}
}

// lockedOut returns an error if the copy has given its connection up, and may not have another.
func (c *connection) lockedOut() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusal == nil || time.Since(c.refusedSince) < lockedOutAfter {
		return nil
	}
	return fmt.Errorf("the store refuses a new connection; if a login token has expired, keep it in a password file and renew it there: %w", c.refusal)
}

func (c *connection) isOpen() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log != nil
}

func (c *connection) release() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.users--
	c.adjust()
}

// Do makes one call.
func (c *connection) Do(ctx context.Context, call *store.Call) *store.Reply {
	log, err := c.acquire(ctx, slog.New(slog.DiscardHandler)) // the first opening has logged the driver's warnings
	if err != nil {
		return &store.Reply{ID: call.ID, Status: store.Failed, Text: err.Error()}
	}
	defer c.release()
	r := log.Do(ctx, call)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.volatile.Store(log.Volatile())
	if !c.standbySince.IsZero() { // with jitter, because cron starts many copies in the same second
		r.PollAfter = backoff.Jitter(min(max(time.Since(c.standbySince)/10, minStandbyPoll), c.longestPoll))
	}
	return r
}

// probe makes a test write; see [stores.Log.Probe].
func (c *connection) probe(ctx context.Context, write *store.Renew) (r *store.Reply, forbidden bool) {
	log, err := c.acquire(ctx, slog.New(slog.DiscardHandler))
	if err != nil {
		return &store.Reply{Status: store.Failed, Text: err.Error()}, false
	}
	defer c.release()
	return log.Probe(ctx, write)
}

// uncompacted is [stores.Log.Uncompacted].
func (c *connection) uncompacted(ctx context.Context) (bool, error) {
	log, err := c.acquire(ctx, slog.New(slog.DiscardHandler))
	if err != nil {
		return false, err
	}
	defer c.release()
	return log.Uncompacted(ctx)
}

func (c *connection) standBy(on bool, longestPoll time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch c.longestPoll = longestPoll; {
	case on && c.standbySince.IsZero():
		c.standbySince = time.Now()
	case !on && !c.standbySince.IsZero():
		c.standbySince = time.Time{}
		c.closing.Go(c.changed) // ends the long pause between two fetches
	default:
		return
	}
	c.adjust()
}

// adjust starts to watch the log, or plans to close it. mu is held.
func (c *connection) adjust() {
	if c.idle != nil {
		c.idle.Stop()
	}
	switch standsBy := !c.standbySince.IsZero(); {
	case c.log == nil || c.closed:
	case !standsBy && c.stopWatching == nil:
		ctx, cancel := context.WithCancel(context.Background())
		log, done := c.log, make(chan struct{})
		c.stopWatching = func() { cancel(); <-done }
		go func() {
			defer close(done)
			log.Watch(ctx, c.changed)
		}()
	case standsBy && c.users == 0:
		c.idle = time.AfterFunc(linger, c.closeIfIdle)
	}
}

func (c *connection) closeIfIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.users == 0 && !c.standbySince.IsZero() && !c.closed {
		closeLog := c.detach()
		c.closing.Go(func() { _ = closeLog() }) // the next call reports a store that does not work
	}
}

// detach takes the log away from later calls, and returns the function that closes it. mu is held.
func (c *connection) detach() func() error {
	log, stopWatching := c.log, c.stopWatching
	c.log, c.stopWatching = nil, nil
	return func() error {
		if stopWatching != nil {
			stopWatching()
		}
		if log == nil {
			return nil
		}
		return log.Close()
	}
}

// close must be called after the last call has returned.
func (c *connection) close() error {
	c.mu.Lock()
	c.closed = true
	c.adjust()
	closeLog := c.detach()
	c.mu.Unlock()
	c.closing.Wait()
	return closeLog()
}
