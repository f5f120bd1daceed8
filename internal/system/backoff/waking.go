package backoff

import (
	"context"
	"time"
)

// WithWakingTimeout returns a context that is cancelled after about d. A pause of this process uses up at most a tenth of that time.
func WithWakingTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	const steps = 10
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for range steps {
			Sleep(ctx, d/steps)
		}
	}()
	return ctx, cancel
}
