package route

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// These HTTP headers and gRPC metadata keys name the leadership that a call is meant for.
const (
	ScopeHeader = "leadership-to-scope"
	FenceHeader = "leadership-to-fence" // decimal; a refusal repeats it
)

const (
	// patience is how long a call without a deadline looks for a leader that takes it.
	patience = 2 * core.DefaultMaxElectionWindow
	// The pause before the same leader is called again doubles between these.
	minPause, maxPause = 2 * time.Millisecond, 250 * time.Millisecond
)

// ErrReplaced reports that the leader was replaced before it answered. The call may have taken effect, so it is not
// retried.
var ErrReplaced = errors.New("the leader was replaced during the call, which may or may not have taken effect")

// call tries the leader of a scope, for as long as try says that nothing was done.
func (t *Table) call(ctx context.Context, scope string, try func(*row) (again bool, err error)) error {
	if !core.MatchScope(t.pattern, scope) {
		return fmt.Errorf("route: scope %q is not in the table of %q; follow a pattern that matches it", scope, t.pattern)
	}
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, patience)
		defer cancel()
	}
	for failures := 1; t.life.Err() == nil; failures++ {
		r, _, err := t.look(scope)
		if r != nil {
			var again bool
			if again, err = try(r); !again {
				return err
			}
		}
		if t.isCordoned(scope) {
			return fmt.Errorf("route: %s: %w", scope, ErrCordoned)
		}
		if t.await(ctx, scope, r, backoff.Policy{First: minPause, Max: maxPause}.Delay(failures)) {
			failures = 1
		}
		if ctx.Err() != nil {
			return fmt.Errorf("route: no leader of %q accepted the call: %v: %w", scope, err, ctx.Err()) //nolint:errorlint // the call ends by its context
		}
	}
	return fmt.Errorf("route: the table of %q is no longer updated: %w", t.pattern, context.Cause(t.life))
}

// await waits, for a pause at most, until a scope has another leadership than before.
func (t *Table) await(ctx context.Context, scope string, before *row, pause time.Duration) (another bool) {
	ctx, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	for {
		now, changed, _ := t.look(scope)
		if now != before {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// reachable refuses a leader that cannot be called.
func (r *row) reachable() error {
	if r.Address == "" {
		return fmt.Errorf("route: %s leads %q and has published no address; set Address in its client's options", r.LeaderID, r.Scope)
	}
	return nil
}

// bound returns the context of one attempt. It ends with ErrReplaced, since a leader that is paused or has
// vanished never answers.
func (r *row) bound(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	forget := context.AfterFunc(r.live, func() { cancel(ErrReplaced) })
	return ctx, func() { forget(); cancel(nil) }
}

func replaced(attempt context.Context) bool { return errors.Is(context.Cause(attempt), ErrReplaced) }
