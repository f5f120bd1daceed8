// Package cork lets a gRPC handler tell its transport that more messages follow. Over HTTP/3, gRPC flushes after every
// message, which would send each event of a batch in a packet of its own.
package cork

import (
	"context"
	"sync/atomic"
)

// Cork counts the flushes that one call can skip.
type Cork struct{ skips atomic.Int64 }

type key struct{}

// Context returns the context of the call.
func (c *Cork) Context(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, c) }

// Skip reports whether another message follows at once. Only the goroutine that flushes may call it, once for each flush.
func (c *Cork) Skip() bool { return c.skips.Load() > 0 && c.skips.Add(-1) >= 0 }

// Batch announces that the handler is about to send n messages, unless the call ends first.
func Batch(ctx context.Context, n int) {
	if n < 2 {
		return
	}
	if c, ok := ctx.Value(key{}).(*Cork); ok {
		c.skips.Add(int64(n - 1))
	}
}
