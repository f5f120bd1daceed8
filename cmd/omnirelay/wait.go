package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	// handOverTimeout bounds the wait for a leader that was asked.
	handOverTimeout = 30 * time.Second
	// pollEvery is how often a wait looks.
	pollEvery = 250 * time.Millisecond
	// stuckFor is how long a wait goes on that nothing can end as it is: a member that restarts is
	// back by then, and a registrar elected.
	stuckFor = 5 * time.Second
	// slowestPoll bounds the pause after a look that was slow or has failed.
	slowestPoll = 2 * time.Second
)

// What a look returns when the wait is not over.
var (
	errPending = errors.New("pending")
	errStuck   = errors.New("stuck") // nothing ends it by itself
)

// pending tells how far a wait is.
func (a *asker) pending(format string, args ...any) error {
	a.progress.Tell(format, args...)
	return errPending
}

// pause waits for as long as ctx lasts.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// again looks while that gives errPending, until ctx ends or nobody has answered for the timeout.
// The pauses double from first to every, and are longer while the nodes are slow. silent is told why nobody answers.
func (a *asker) again(ctx context.Context, first, every time.Duration, look func(context.Context) error, silent func(format string, args ...any)) error {
	for within, failures := perNode, 0; ; {
		began := time.Now()
		attempt, cancel := context.WithTimeout(ctx, min(a.timeout, within))
		err := look(attempt)
		cancel()
		took, failed := time.Since(began), noAnswer(err) || isRefusal(err, core.CodeOverloaded)
		var said *told
		switch {
		case !errors.Is(err, errPending) && !failed:
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case noAnswer(err) && time.Since(a.heard) > a.timeout:
			return fmt.Errorf("%w; no node answered for %v: %s", errTimedOut, a.timeout, plain(err))
		case errors.As(err, &said):
			silent("no answer (%s); retrying", said.why)
		}
		if within = perNode; took > perNode/2 && a.heard.After(began) {
			within = a.timeout // the pages of a long list arrive slowly, and it must not start over each time
		}
		rest := min(took, slowestPoll)
		if failures++; failed {
			rest = backoff.Jitter(backoff.Policy{First: first, Max: slowestPoll}.Delay(failures))
		} else {
			failures = 0
		}
		pause(ctx, max(first, rest))
		first = min(2*first, every)
	}
}

// await waits for a change. That no node answers for a while is no end of it, nor is an errStuck that passes.
func (a *asker) await(ctx context.Context, look func(context.Context) error) error {
	moving := time.Now() // when it was last not stuck
	err := a.again(ctx, pollEvery/16, pollEvery, func(ctx context.Context) error {
		err := look(ctx)
		if !errors.Is(err, errStuck) {
			moving = time.Now()
		} else if time.Since(moving) < min(stuckFor, a.timeout/2) {
			return errPending
		}
		return err
	}, a.progress.Tell)
	if err != nil && ctx.Err() != nil {
		return a.gaveUp(ctx)
	}
	return err
}

// gaveUp reports that the command stopped waiting, and that its request is still pending.
func (a *asker) gaveUp(ctx context.Context) error {
	stands := "the request is still pending, and repeating this command resumes the wait"
	if a.deposes {
		stands = "the request is still pending, and a dead leader is replaced when its lease ends; repeating this command could depose the successor too"
	}
	stands += a.howToUndo()
	if errors.Is(ctx.Err(), context.Canceled) {
		return fmt.Errorf("interrupted; %s", stands)
	}
	return fmt.Errorf("%w after %v; %s; use --timeout to wait longer", errTimedOut, a.timeout, stands)
}

// howToUndo is a clause that names the command which cancels the request. It is empty if there is none.
func (a *asker) howToUndo() string {
	if a.undo == "" {
		return ""
	}
	return "; " + a.undo + " cancels it"
}

// took is how long it has taken.
func (a *asker) took() time.Duration { return time.Since(a.began).Round(time.Millisecond) }
