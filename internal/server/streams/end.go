package streams

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/cork"
	"github.com/omnirelay/leadership/internal/system/safely"
)

// Why a stream ends.
var (
	ErrLeft    = fmt.Errorf("the client disconnected: %w", context.Canceled)
	ErrCut     = errors.New("cut")
	ErrClosing = &core.Error{Code: core.CodeUnavailable, Message: "this node is shutting down; use another node"}
	errExpired = &access.Denied{Unauthenticated: true, Want: "a valid credential", Have: "an expired credential",
		Message: "the credential of this stream has expired; reconnect with a new one"}
)

// Ended says why a stream's context is over.
func Ended(ctx context.Context) error {
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, context.Canceled):
		return ErrLeft
	case errors.Is(cause, context.DeadlineExceeded), errors.As(cause, new(*core.Error)):
		return cause
	default: // of its connection
		return fmt.Errorf("%w: %w", ErrLeft, cause)
	}
}

// WhileValid returns a context for a stream. It ends when the caller's credential expires, or when a
// reload takes away the caller's role. After any other reload, it calls reloaded unless that is nil.
func WhileValid(ctx context.Context, reloaded func()) (context.Context, context.CancelFunc) {
	until := access.CallerFrom(ctx).Expires
	ctx, stop := access.Follow(ctx, reloaded)
	if until.IsZero() {
		return ctx, stop
	}
	ctx, cancel := context.WithDeadlineCause(ctx, until, errExpired)
	return ctx, func() { cancel(); stop() }
}

// WithWriteTimeout runs f, which sends batches of messages on a gRPC stream, and returns [ErrCut] when a batch takes too long.
// A send of grpc has no deadline: it waits for a reader that stopped until the handler returns. The caller must end ctx then.
func WithWriteTimeout[M any](ctx context.Context, out grpc.ServerStream, within time.Duration, f func(ctx context.Context, send func([]M) error) error) error {
	late := time.NewTimer(within)
	late.Stop()
	send := func(batch []M) error {
		late.Reset(within)
		defer late.Stop()
		cork.Batch(ctx, len(batch))
		for _, m := range batch {
			if ctx.Err() != nil {
				return Ended(ctx)
			}
			if err := out.SendMsg(m); err != nil {
				return err
			}
		}
		return nil
	}
	select {
	case err := <-safely.Go(func() error { return f(ctx, send) }):
		return err
	case <-late.C:
		return ErrCut
	case <-ctx.Done():
		return Ended(ctx)
	}
}
