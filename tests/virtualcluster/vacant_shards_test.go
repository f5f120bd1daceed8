package virtualcluster_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/leadershiptest"
)

// Without a capacity, a vacant shard that has candidates must get a leader within five seconds. Here three workers restart in
// turn, as when a bad message makes each exit, so at least two healthy candidates exist at every moment.
func TestEveryShardIsLedWhileItsWorkersKeepRestarting(t *testing.T) {
	for _, life := range []time.Duration{4 * time.Second, 2500 * time.Millisecond} { // the first is the control
		t.Run(life.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const count, lasts = 256, 30 * time.Second
				cluster := leadershiptest.Start(t, leadershiptest.Options{})
				var mu sync.Mutex
				var workers sync.WaitGroup
				led := map[int]bool{}
				gained := func(_ context.Context, shard int, _ client.Token) error {
					mu.Lock()
					defer mu.Unlock()
					led[shard] = true
					return nil
				}
				for i, began := 0, time.Now(); time.Since(began) < lasts; i++ {
					name := fmt.Sprint("worker-", i%3)
					c := cluster.Member(client.Options{MemberID: name, Process: name, Address: name + ":80"})
					workers.Go(func() {
						ctx, stop := context.WithTimeout(t.Context(), life-100*time.Millisecond)
						defer stop()
						defer c.Close()
						set, err := shards.Open(ctx, c, "orders", count)
						if err == nil {
							err = set.Run(ctx, shards.Callbacks{Gained: gained})
						}
						if err != nil {
							t.Error(err)
						}
					})
					time.Sleep(life / 3)
				}
				workers.Wait()
				if len(led) < count {
					t.Errorf("%d of %d shards had no leader at any time in %v, although they always had candidates", count-len(led), count, lasts)
				}
			})
		})
	}
}
