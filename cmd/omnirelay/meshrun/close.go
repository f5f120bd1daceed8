package meshrun

import (
	"context"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// hasShortLease reports whether the lease would end about as soon as the attempts to release it. A longer one is worth those
// seconds even after a signal.
func (r *Run) hasShortLease() bool {
	durable := !r.began.IsZero() && r.isJob() && r.TTL == 0 && !r.Job.Scope.NoWait && (r.Timeout == 0 || r.Timeout > core.DirectJobTTL)
	return !durable && r.ttl() <= longGraceTTL
}

// closeWithin is the shortest time that a signal leaves for closing the session.
const closeWithin = 200 * time.Millisecond

// Close closes the client before the process exits. After a timeout it waits only while the registry keeps answering, and after a
// signal for one round trip. If that was not enough, it returns false, and the witness or the lease must end the session.
func (r *Run) Close(c *client.Client) (waited bool) {
	closed := make(chan error, 1)
	go func() { closed <- c.Close() }()
	patience, stop := context.WithCancel(context.Background())
	defer stop()
	go func() {
		if r.outwait(patience, c) {
			stop()
		}
	}()
	for {
		select {
		case err := <-closed:
			if err != nil && !r.hasShortLease() {
				r.noteBlocked()
			}
			return true
		case s := <-r.signals:
			if s == syscall.SIGTERM || s == syscall.SIGINT {
				go func() { sleepAwake(patience, overtime.Silence); stop() }()
			}
		case <-patience.Done():
			return false
		}
	}
}

// outwait returns true when the time for closing is over, or false at once if it has no limit.
func (r *Run) outwait(ctx context.Context, c *client.Client) bool {
	switch {
	case !r.hurriedAt.IsZero():
		sleepAwake(ctx, max(overtime.Silence-time.Since(r.hurriedAt), closeWithin))
	case !r.gaveUpAt.IsZero():
		sleepAwake(ctx, closeWithin-time.Since(r.gaveUpAt))
		c.AwaitSilence(ctx, overtime.Limit-time.Since(r.gaveUpAt))
	default:
		return false
	}
	return true
}

// sleepAwake sleeps for a time that a pause of this process does not use up.
func sleepAwake(ctx context.Context, d time.Duration) {
	ctx, cancel := backoff.WithWakingTimeout(ctx, d)
	defer cancel()
	<-ctx.Done()
}

func (r *Run) noteBlocked() {
	text := "the registry did not answer, so " + r.Job.Scope.ID + " may stay blocked until this run's lease ends"
	if !r.began.IsZero() && r.isJob() {
		text += "; to free it sooner, run " + r.Hint("jobs", "end", "--scope", r.Job.Scope.ID)
	}
	r.Note(text)
}
