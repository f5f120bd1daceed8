// Package downgrade lets the SDK ask its transport for HTTP/2. A member notices sooner than QUIC that answers are missing.
package downgrade

import "context"

type key struct{}

// Ask returns a context whose calls use HTTP/2 at once, if their channel has a choice.
func Ask(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, true) }

// Asked reports whether ctx comes from [Ask].
func Asked(ctx context.Context) bool { return ctx.Value(key{}) != nil }
