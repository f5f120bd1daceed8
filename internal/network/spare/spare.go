// Package spare replaces a store driver's connections when they have died silently, as they do when a NAT gateway restarts.
//
// A late request opens one spare connection. The old connections stay in use until the spare has answered a read, because a
// new login may be impossible. If the late request is answered first, the spare is closed. A write is never sent again.
package spare

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core/store"
)

const (
	// A request is late when it has used half of its time, or has failed. It must also have waited for minWait, and lateFactor
	// times as long as the previous request of its kind, so a store that is steadily slow or far gets no spare.
	minWait    = 250 * time.Millisecond
	lateFactor = 2
	// After an answer that needed more than half of its time, only failed requests are late for slowFor. A store that is slow now
	// and then therefore gets no further spare.
	slowFor = time.Minute
	// answerWithin is how long a spare has to connect, log in and answer.
	answerWithin = 2 * time.Second
	// A larger write than maxHurriedBytes may be slow for lack of bandwidth, so only its own timeout makes it late.
	maxHurriedBytes = 64 << 10
)

// ErrLocked is wrapped by the error with which a store answers a request that has waited too long for a lock. Such a store is slow,
// and its connection works.
var ErrLocked = errors.New("another transaction has locked the log")

var errReplaced = errors.New("the connection to the store had stopped answering, and was replaced")

// Driver is a client of a store, with connections of its own. Its methods are those that package stores uses.
type Driver interface {
	Look(ctx context.Context, r store.Range) (store.Sight, error)
	Change(ctx context.Context, c *store.Change) (version uint64, err error)
	Watch(ctx context.Context, changed func())
	Addresses() []string
	MonotonicOnly() bool
	// Close must end the calls in progress.
	Close() error
	// Spare returns a client of the same store that shares no connection with this one. It must not block.
	Spare() Driver
}

// The kinds of requests. A store may answer reads quickly while its disk delays every write.
const (
	read = iota
	write
	proof // a read with [store.Range.Prove], which may wait for the disk
	kinds
)

// Cells passes each request to the current driver. It is safe for concurrent use.
type Cells struct {
	background sync.WaitGroup

	mu      sync.Mutex
	current *client
	spare   *client // nil: none is being tried
	late    *call   // for which spare was opened
	open    map[*client]bool
	usual   [kinds]time.Duration // how long the latest request took; 0: there was none
	slowAt  time.Time            // of the latest answer that needed more than half of its time
	closed  bool
}

// client is a driver with its calls.
type client struct {
	Driver
	life  context.Context // ends when it is replaced or closed
	end   context.CancelFunc
	calls map[*call]bool
}

// call is a request in progress.
type call struct {
	kind    int
	blocks  bool // it is small, and other changes of the head may be waiting for it
	began   time.Time
	timeout time.Duration
	slow    bool // it has used half of its time, or of the time of a change that waits for it
	abort   context.CancelCauseFunc
}

// New takes over a driver. Closing the result closes it.
func New(d Driver) *Cells {
	c := &Cells{open: map[*client]bool{}}
	c.current = c.add(d)
	return c
}

func (c *Cells) add(d Driver) *client {
	added := &client{Driver: d, calls: map[*call]bool{}}
	added.life, added.end = context.WithCancel(context.Background())
	c.open[added] = true
	return added
}

// Look is part of stores.Cells. A read that a replacement interrupts continues on the new connection.
func (c *Cells) Look(ctx context.Context, r store.Range) (sight store.Sight, err error) {
	kind := read
	if r.Prove {
		kind = proof
	}
	for {
		err = c.do(ctx, &call{kind: kind, blocks: r.Prove}, func(ctx context.Context, d Driver) (err error) {
			sight, err = d.Look(ctx, r)
			return err
		})
		if !errors.Is(err, errReplaced) {
			return sight, err
		}
	}
}

// Change is part of stores.Cells. A write that a replacement interrupts fails, and may have taken effect.
func (c *Cells) Change(ctx context.Context, change *store.Change) (version uint64, err error) {
	size := len(change.Head)
	for _, cell := range change.Write {
		size += len(cell.Value)
	}
	err = c.do(ctx, &call{kind: write, blocks: len(change.Head) > 0 && size <= maxHurriedBytes}, func(ctx context.Context, d Driver) (err error) {
		version, err = d.Change(ctx, change)
		return err
	})
	return version, err
}

func (c *Cells) do(ctx context.Context, this *call, request func(context.Context, Driver) error) error {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	this.began, this.timeout, this.abort = time.Now(), math.MaxInt64, abort
	if end, ok := ctx.Deadline(); ok {
		this.timeout = end.Sub(this.began)
	}
	c.mu.Lock()
	on := c.current
	on.calls[this] = true
	c.mu.Unlock()

	halfTime := time.AfterFunc(this.timeout/2, func() { // the other half is left for the caller's next attempt
		c.mu.Lock()
		defer c.mu.Unlock()
		c.doubt(this)
	})
	err := request(ctx, on.Driver)
	halfTime.Stop()

	c.mu.Lock()
	defer c.mu.Unlock()
	delete(on.calls, this)
	took, answered := max(time.Since(this.began), 1), err == nil || errors.Is(err, ErrLocked)
	if answered && this.slow && took >= minWait {
		c.slowAt = time.Now()
	}
	switch {
	case c.closed:
	case on != c.current:
		c.closeIfUnused(on)
		if err != nil && errors.Is(context.Cause(ctx), errReplaced) {
			return errReplaced
		}
	case answered:
		if c.usual[this.kind] = took; !on.calls[c.late] { // in a pool, this answer says nothing about the late request's connection
			c.dropSpare()
		}
	case !errors.Is(ctx.Err(), context.Canceled):
		c.openIfLate(this, took)
		c.usual[this.kind] = max(c.usual[this.kind], took)
	}
	return err
}

// Hurry reports that a change of the head has spent half of its time waiting for an earlier one, whose timeout may be much longer.
func (c *Cells) Hurry() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var oldest *call
	for each := range c.current.calls {
		if each.blocks && (oldest == nil || each.began.Before(oldest.began)) {
			oldest = each
		}
	}
	if oldest != nil {
		c.doubt(oldest)
	}
}

// doubt handles a request that is taking long. The caller must hold the mutex.
func (c *Cells) doubt(request *call) {
	request.slow = true
	if c.current.calls[request] && !c.closed && time.Since(c.slowAt) > slowFor {
		c.openIfLate(request, request.timeout)
	}
}

// openIfLate opens a spare if an unanswered request is late. The request ends after timeout. The caller must hold the mutex.
func (c *Cells) openIfLate(request *call, timeout time.Duration) {
	usual := c.usual[request.kind]
	if usual == 0 || time.Since(request.began) < max(minWait, lateFactor*usual) || c.spare != nil {
		return
	}
	for k := range c.usual { // an outage gets one spare, not one for each request
		c.usual[k] = max(c.usual[k], timeout)
	}
	spare := c.add(c.current.Spare())
	c.spare, c.late = spare, request
	c.background.Go(func() { c.try(spare, request) })
}

// try makes the spare current if it answers before the late request does. If that request may be waiting for a slow disk, the spare
// must wait for the disk too.
func (c *Cells) try(spare *client, late *call) {
	ctx, cancel := context.WithTimeout(spare.life, answerWithin)
	defer cancel()
	_, err := spare.Look(ctx, store.Range{Prove: late.kind != read})
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.spare != spare {
		return
	}
	if err != nil { // the requests on the old connections report the store's trouble
		c.dropSpare()
		return
	}
	old := c.current
	c.current, c.spare = spare, nil
	for waiting := range old.calls {
		// An earlier call has a longer timeout. It may be the upload of a snapshot, behind which the late request was queued.
		if !waiting.began.Before(late.began) {
			waiting.abort(errReplaced)
			delete(old.calls, waiting)
		}
	}
	c.closeIfUnused(old)
}

// dropSpare closes the spare, if there is one. The caller must hold the mutex.
func (c *Cells) dropSpare() {
	if c.spare != nil {
		c.closeIfUnused(c.spare)
		c.spare = nil
	}
}

// closeIfUnused ends a client that gets no more calls, and closes it after its last one. The caller must hold the mutex.
func (c *Cells) closeIfUnused(unused *client) {
	unused.end()
	if len(unused.calls) == 0 && c.open[unused] {
		delete(c.open, unused)
		c.background.Go(func() { _ = unused.Close() }) // a dead connection may not close cleanly
	}
}

func (c *Cells) currentClient() *client {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current
}

// Watch watches through the current driver, and then through each replacement, until ctx ends.
func (c *Cells) Watch(ctx context.Context, changed func()) {
	for on, before := c.currentClient(), (*client)(nil); on != before && ctx.Err() == nil; on, before = c.currentClient(), on {
		ctx, cancel := context.WithCancel(ctx)
		stop := context.AfterFunc(on.life, cancel)
		on.Watch(ctx, changed)
		stop()
		cancel()
	}
}

// Addresses returns those of the driver.
func (c *Cells) Addresses() []string { return c.currentClient().Addresses() }

// MonotonicOnly returns the driver's setting.
func (c *Cells) MonotonicOnly() bool { return c.currentClient().MonotonicOnly() }

// Uncompacted asks the driver, if its server needs compaction.
func (c *Cells) Uncompacted(ctx context.Context) (bool, error) {
	if d, ok := c.currentClient().Driver.(interface {
		Uncompacted(ctx context.Context) (bool, error)
	}); ok {
		return d.Uncompacted(ctx)
	}
	return false, nil
}

// Close closes all connections, which ends all calls.
func (c *Cells) Close() (err error) {
	c.mu.Lock()
	open := c.open
	c.closed, c.open, c.spare = true, nil, nil
	c.mu.Unlock()
	for each := range open {
		each.end()
		err = errors.Join(err, each.Close())
	}
	c.background.Wait()
	return err
}
