// Package overtime decides how long a call may outlast its timeout to finish its first try, a take that it has sent, or its
// release. It may do so only while the registry keeps answering, so a far registry is not taken for a dead one, and a dead one
// delays nobody. The Python and Node.js packages have a module with the same name and rules.
package overtime

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	// Limit is the longest overtime. A call whose take has won gets as much again to confirm its lease, because giving up would
	// waste the attempt, and leave no time for the release.
	Limit = 5 * time.Second
	// ConnectLimit is the part of it in which a call may still be connecting. A later take might not finish.
	ConnectLimit = 2750 * time.Millisecond
	// Silence is how long a registry may take for its next answer. It is above a round trip of 300 ms, and below the half
	// second within which a dead registry must release its callers.
	Silence = 400 * time.Millisecond
)

// Contact knows whether one registry keeps answering. It is safe for concurrent use. A nil Contact ignores all reports.
type Contact struct {
	epoch   time.Time
	until   atomic.Int64 // nanoseconds after epoch
	failing atomic.Bool
	loading atomic.Bool
}

// NewContact returns the contact of a process that is about to connect, and expects an answer within [Silence].
func NewContact() *Contact {
	c := &Contact{epoch: time.Now()}
	c.Heard()
	return c
}

// Heard reports that something has arrived from the registry.
func (c *Contact) Heard() { c.expect(Silence) }

// connected reports a handshake that began at a time. The kernel of a server that hangs completes those too, so a handshake shows
// only how far away the next answer is.
func (c *Contact) connected(began time.Time) { c.expect(min(3*time.Since(began), Silence)) }

// SetFailing reports whether requests fail. Meanwhile nothing counts as an answer.
func (c *Contact) SetFailing(failing bool) {
	if c != nil && c.failing.Swap(failing) && !failing {
		c.Heard()
	}
}

// SetLoading reports whether this process is busy with the registry's latest answer. Meanwhile the registry owes it none, so its
// silence counts only from the end of the loading.
func (c *Contact) SetLoading(loading bool) {
	if c != nil && c.loading.Load() != loading {
		c.Heard() // first, so that nobody sees silence in between
		c.loading.Store(loading)
	}
}

// Loading returns the latest value of [Contact.SetLoading].
func (c *Contact) Loading() bool { return c != nil && c.loading.Load() }

func (c *Contact) expect(within time.Duration) {
	if c == nil || c.failing.Load() {
		return
	}
	for next := int64(time.Since(c.epoch) + within); ; {
		if old := c.until.Load(); old >= next || c.until.CompareAndSwap(old, next) {
			return
		}
	}
}

// Remaining returns how soon the registry counts as silent unless it answers again, or 0 if it does already.
func (c *Contact) Remaining() time.Duration {
	if c == nil || c.failing.Load() {
		return 0
	}
	if c.Loading() {
		return Silence
	}
	return max(time.Duration(c.until.Load())-time.Since(c.epoch), 0)
}

// Extend returns a context that lasts as long as least, and then while the registry keeps answering, but not beyond limit. It
// then has the error of least. It also ends with ctx.
func (c *Contact) Extend(ctx, least context.Context, limit time.Time) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(least, func() {
		if deadline, ok := least.Deadline(); ok { // a pause may have hidden an answer that came before it
			c.expect(min(time.Since(deadline), Silence))
		}
		c.Await(ctx, limit)
		cancel(least.Err())
	})
	return extended{ctx}, func() { stop(); cancel(nil) }
}

// extended lets a driver report a timeout as such, and not as a cancellation.
type extended struct{ context.Context }

func (e extended) Err() error {
	if errors.Is(context.Cause(e.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return e.Context.Err()
}

// Value hides the inner context from package context, which would otherwise pass its error on to derived ones.
func (e extended) Value(key any) any { return context.WithoutCancel(e.Context).Value(key) }

// Await returns when the registry is silent, limit has passed or ctx has ended. A paused process cannot hear answers, so a pause
// counts as at most a tenth of [Silence].
func (c *Contact) Await(ctx context.Context, limit time.Time) {
	for {
		left := c.Remaining()
		step := min(left, Silence/10, time.Until(limit))
		if step <= 0 || !sleep(ctx, step) {
			return
		}
		c.expect(left - step)
	}
}

// sleep is replaced by tests.
var sleep = backoff.Sleep

type contactKey struct{}

// With tells the store that is opened under ctx where to report.
func With(ctx context.Context, c *Contact) context.Context {
	return context.WithValue(ctx, contactKey{}, c)
}

// From returns the value of [With], or nil.
func From(ctx context.Context) *Contact {
	c, _ := ctx.Value(contactKey{}).(*Contact)
	return c
}
