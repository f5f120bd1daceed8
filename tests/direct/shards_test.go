package direct_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
)

func TestShardsOutlastAColdStartAnOutageAndADeployment(t *testing.T) {
	withFleet(t, func(f *fleet) {
		var all []process
		var terminate []func()
		for _, name := range []string{"a", "b", "c"} {
			p := f.near(client.Options{Process: name, Capacity: 14, Prepare: func(ctx context.Context, _ client.Token) error {
				backoff.Sleep(ctx, 5*time.Second)
				return nil
			}})
			ctx, cancel := context.WithCancel(f.Context())
			all, terminate = append(all, p), append(terminate, cancel)
			set, err := shards.Open(ctx, p.Client, "orders", 30)
			if err != nil {
				f.Fatal(err)
			}
			f.tasks.Go(func() { _ = set.RunAndDrain(ctx, 20*time.Second, shards.Callbacks{}) })
		}
		after := func(d time.Duration, want string) (owned string) {
			f.Helper()
			<-time.After(d)
			var shares []int
			for _, p := range all {
				shares = append(shares, len(p.Held()))
				for _, h := range p.Held() {
					owned += h.Scope + " "
				}
			}
			if fmt.Sprint(shares) != want {
				f.Fatalf("the shares are %v, want %s", shares, want)
			}
			return owned
		}
		before := after(5*time.Second, "[10 10 10]")
		for _, p := range all {
			p.Set(memstore.Refusing)
		}
		after(10*time.Second, "[0 0 0]")
		for _, p := range all {
			p.Set(memstore.Up)
		}
		if now := after(5*time.Second, "[10 10 10]"); now != before {
			f.Errorf("the outage changed the shards from %s to %s", before, now)
		}
		terminate[0]()
		after(3*time.Second, "[8 10 10]") // two fit nowhere
		after(7*time.Second, "[0 14 14]")
	})
}
