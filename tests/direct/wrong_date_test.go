package direct_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// runMisdatedJobs starts jobs for about 20 s, on a host whose date is a year ahead.
func (f *fleet) runMisdatedJobs() {
	for range 8 {
		if ran, err := f.cron(365*24*time.Hour, time.Second, func() { time.Sleep(2300 * time.Millisecond) }); !ran || err != nil {
			f.Fatalf("the job did not run: %v", err)
		}
	}
}

func TestAWrongDateEvictsNoLeaderEarly(t *testing.T) {
	withFleet(t, func(f *fleet) {
		a, scope := f.near(client.Options{Process: "a"}), client.Scope{ID: "billing"}
		f.tasks.Go(func() {
			_ = a.Run(f.Context(), []client.Scope{scope}, func(context.Context, client.Token) error {
				<-f.Context().Done()
				return nil
			})
		})
		time.Sleep(5 * time.Second)
		successor := f.serve(f.near(client.Options{Process: "b"}), scope)
		time.Sleep(time.Second)
		const within = 25 * time.Second
		request, asked := &controlpb.TransferRequest{Scope: scope.ID, Within: durationpb.New(within)}, time.Now()
		if _, err := controlpb.NewLeadershipRegistryServiceClient(a).Transfer(f.Context(), request); err != nil {
			f.Fatal(err)
		}
		f.runMisdatedJobs()
		<-successor
		if took := time.Since(asked); took < within || took > within+time.Second {
			f.Errorf("the successor leads after %v, want %v", took, within)
		}
	})
}

func TestAWrongDateEndsNoPauseOfABrokenWorker(t *testing.T) {
	withFleet(t, func(f *fleet) {
		work := func(name string, callbacks shards.Callbacks) {
			set, err := shards.Open(f.Context(), f.near(client.Options{Process: name, TTL: 20 * time.Second}).Client, "orders", 30)
			if err != nil {
				f.Fatal(err)
			}
			f.tasks.Go(func() { _ = set.Run(f.Context(), callbacks) })
		}
		work("healthy", shards.Callbacks{})
		time.Sleep(10 * time.Second)
		var tries atomic.Int32
		work("broken", shards.Callbacks{Gained: func(context.Context, int, client.Token) error {
			tries.Add(1)
			return errors.New("wrong password")
		}})
		time.Sleep(80 * time.Second) // into its pause of 64 s
		before := tries.Load()
		if f.runMisdatedJobs(); before == 0 || tries.Load() != before {
			f.Errorf("it had been tried with %d shards, and with %d by the end of the jobs", before, tries.Load())
		}
	})
}
