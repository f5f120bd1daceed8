package jobcall

import "context"

// LeaseChangeKey is the key under which the context of a leader's function holds the result of [LeaseChange].
type LeaseChangeKey struct{}

// LeaseChange returns a channel that is closed when the end of the lease under a leader's context next moves, as it does with each
// renewal. It returns nil for any other context.
func LeaseChange(ctx context.Context) <-chan struct{} {
	changed, _ := ctx.Value(LeaseChangeKey{}).(chan struct{})
	return changed
}
