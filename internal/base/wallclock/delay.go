package wallclock

import (
	"context"
	"time"
)

type startKey struct{}

// WithStart tells the jobs that are called with the returned context when their process was started. They then run the
// period of that moment, however long the process has waited for a store.
func WithStart(ctx context.Context, start time.Time) context.Context {
	return context.WithValue(ctx, startKey{}, start)
}

// Delay returns the time since the start that ctx carries, or 0. It includes a suspension of the machine.
func Delay(ctx context.Context) time.Duration {
	if start, ok := ctx.Value(startKey{}).(time.Time); ok {
		return time.Since(start.Round(0))
	}
	return 0
}
