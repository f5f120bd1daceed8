// Package backoff computes the pauses between the attempts of a retry loop.
package backoff

import (
	"context"
	"math/rand/v2"
	"time"
)

// Policy is an exponential back-off: the pause starts at First and doubles up to Max.
type Policy struct{ First, Max time.Duration }

// Delay returns the pause after a number of consecutive failures. It is First for one failure or fewer.
func (p Policy) Delay(failures int) time.Duration {
	doublings := max(failures, 1) - 1
	if p.First > p.Max>>doublings {
		return p.Max
	}
	return p.First << doublings
}

// Jitter returns a random duration from d/2 to d, so that callers that failed together do not retry together.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(d/2+1) } //nolint:gosec // not a secret

// Sleep waits for d or until ctx ends. It reports whether ctx is still live.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
