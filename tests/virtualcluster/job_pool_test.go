package virtualcluster_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
)

func TestAJobInAPoolTakesOneElection(t *testing.T) {
	for _, workers := range []int{1, 10, 100} {
		virtual.Test(t, func(t *testing.T) {
			c := leadershiptest.Start(t, leadershiptest.Options{}).Member(client.Options{MemberID: "billing"})
			fenceOf := func(scope string) (fence uint64) {
				if _, err := c.Once(t.Context(), client.Scope{ID: scope}, "k", func(_ context.Context, t client.Token) error {
					fence = t.Fence
					return nil
				}); err != nil {
					t.Error(err)
				}
				return fence
			}
			before := fenceOf("before") // every election takes the next fence
			var pool sync.WaitGroup
			for w := range workers {
				pool.Go(func() {
					fenceOf(fmt.Sprint("a/", w))
					fenceOf(fmt.Sprint("b/", w))
				})
			}
			pool.Wait()
			if elections := int(fenceOf("after") - before - 1); elections != 2*workers {
				t.Errorf("%d jobs in a pool of %d took %d elections", 2*workers, workers, elections)
			}
		})
	}
}
