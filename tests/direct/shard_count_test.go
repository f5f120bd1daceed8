package direct_test

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// No copy was left to expire the spare worker, and a refused process would exit before it could.
func TestADeadWorkerWithoutShardsDoesNotBindItsSet(t *testing.T) {
	withFleet(t, func(f *fleet) {
		owner, spare := f.near(client.Options{Process: "owner"}), f.near(client.Options{Process: "spare"})
		if err := owner.Declare(f.Context(), client.Scope{ID: "shard/orders/0000"}); err != nil {
			f.Fatal(err)
		}
		for _, p := range []process{owner, spare} {
			set, err := shards.Open(f.Context(), p.Client, "orders", 1)
			if err != nil {
				f.Fatal(err)
			}
			f.tasks.Go(func() { _ = set.Run(f.Context(), shards.Callbacks{}) })
			time.Sleep(5 * time.Second)
		}
		cordon := &controlpb.CordonProcessRequest{Process: "spare"} // or it would get the owner's shard
		if _, err := controlpb.NewLeadershipPlacementServiceClient(owner).CordonProcess(f.Context(), cordon); err != nil {
			f.Fatal(err)
		}
		f.tasks.Go(spare.crash)
		time.Sleep(time.Millisecond)
		owner.exit()
		time.Sleep(time.Minute)
		next := f.near(client.Options{})
		if err := next.Declare(f.Context(), client.Scope{ID: "shard/orders/0001"}); err != nil {
			f.Fatal(err)
		}
		if _, err := shards.Open(f.Context(), next.Client, "orders", 2); err != nil {
			f.Error(err)
		}
	})
}
