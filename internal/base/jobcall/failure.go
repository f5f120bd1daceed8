package jobcall

import "context"

// FailureKey is the key under which the context of a leader's function holds the func() that [Failed] calls.
type FailureKey struct{}

// Failed tells the SDK that the service under a leader's context has failed. The supervisor ends its campaign before that function
// returns, which would otherwise count as a requested stop.
func Failed(ctx context.Context) {
	if f, ok := ctx.Value(FailureKey{}).(func()); ok {
		f()
	}
}
