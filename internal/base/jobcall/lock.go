package jobcall

import "context"

type lockKey struct{}

// AsLock makes the SDK's Run mark its candidacies as those of a lock. Unlike the SDK's Lock, it changes nothing about the wait.
func AsLock(ctx context.Context) context.Context { return context.WithValue(ctx, lockKey{}, true) }

// IsLock reports whether ctx comes from [AsLock].
func IsLock(ctx context.Context) bool { return ctx.Value(lockKey{}) != nil }
