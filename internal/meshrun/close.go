package meshrun

import (
	"context"
	"errors"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/base/backoff"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// hasShortLease reports whether the lease would end about as soon as the attempts to release it. A longer one is worth those
// seconds even after a signal.
func (r *Run) hasShortLease() bool {
	durable := !r.began.IsZero() && r.isJob() && r.TTL == 0 && !r.Job.Scope.NoWait && (r.Timeout == 0 || r.Timeout > core.DirectJobTTL)
	return !durable && r.ttl() <= longGraceTTL
}

// Close closes the client before the process exits. After a timeout or a signal, it does not wait for a registry that has stopped
// answering. It then returns false, and the witness or the lease must end the session.
func (r *Run) Close(c *client.Client) (waited bool) {
	silent, closed := r.gaveUp != nil && !r.answers(c), make(chan error, 1)
	go func() { closed <- c.Close() }()
	for !silent {
		select {
		case err := <-closed:
			if err != nil && !r.hasShortLease() {
				r.noteBlocked()
			}
			return true
		case s := <-r.signals:
			silent = (s == syscall.SIGTERM || s == syscall.SIGINT) && !r.answers(c)
		}
	}
	return false
}

func (r *Run) noteBlocked() {
	text := "the registry did not answer, so " + r.Job.Scope.ID + " may stay blocked until this run's lease ends"
	if !r.began.IsZero() && r.isJob() {
		text += "; to free it sooner, run " + r.Hint("jobs", "end", "--scope", r.Job.Scope.ID)
	}
	r.Note(text)
}

func (r *Run) answers(c *client.Client) bool {
	const within = 200 * time.Millisecond
	if late, ok := errors.AsType[*supervisor.NotElected](r.gaveUp); ok && late.Why.Obstacle == client.Unreachable {
		return false
	}
	ctx, cancel := backoff.WithWakingTimeout(context.Background(), within)
	defer cancel()
	_, err := controlpb.NewLeadershipRegistryServiceClient(c).ListLeaders(ctx, &controlpb.ListLeadersRequest{Scope: r.Job.Scope.ID, Linearizable: true})
	return err == nil || status.Code(err) == codes.NotFound
}
