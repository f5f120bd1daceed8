package streams

import (
	"fmt"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/internal/auth/access"
)

func TestLargeServicesLeaveEventStreamsForOthers(t *testing.T) {
	const perCaller = 2048
	for spare, want := range map[int][]int{0: {2048, 2048, 0, 0, 0}, 4096: {2048, 2048, 2048, 1024, 512}} {
		p, got := newPlaces(), make([]int, len(want))
		for caller := range got {
			for range perCaller {
				if _, ok := p.take(fmt.Sprint(caller), access.Quotas{EventStreams: 4096, SpareEventStreams: spare}); ok {
					got[caller]++
				}
			}
		}
		for caller, n := range got {
			for range n {
				p.release(fmt.Sprint(caller))
			}
		}
		if !slices.Equal(got, want) || p.count() != 0 || len(p.held) != 0 {
			t.Errorf("with %d spare streams, the callers got %v, want %v; %v are left", spare, got, want, p.held)
		}
	}
}
