package fence

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// Registry lists the current leaders. A [controlpb.LeadershipRegistryServiceClient] implements it.
type Registry interface {
	ListLeaders(ctx context.Context, in *controlpb.ListLeadersRequest, opts ...grpc.CallOption) (*controlpb.ListLeadersResponse, error)
}

// leaders asks, linearizably, for the fences of all led scopes, and for the highest that was
// ever given: a copy that lags behind would let stale leaders pass.
func leaders(ctx context.Context, from Registry) (led map[string]uint64, last uint64, err error) {
	led = map[string]uint64{}
	for after, more := "", true; more; {
		r, err := from.ListLeaders(ctx, &controlpb.ListLeadersRequest{Linearizable: true, After: after})
		if err != nil {
			return nil, 0, err
		}
		if after == "" {
			last = r.GetLastFence()
		}
		for _, t := range r.GetTokens() {
			if t.GetFenceToken() <= 0 {
				return nil, 0, fmt.Errorf("invalid fencing token %d for %q", t.GetFenceToken(), t.GetScope())
			}
			// Who was elected since the first page had a predecessor then, or none: last is above either.
			if fence := uint64(t.GetFenceToken()); fence <= last {
				led[t.GetScope()] = fence
			}
		}
		after, more = r.GetNext(), r.Next != nil
	}
	return led, last, nil
}
