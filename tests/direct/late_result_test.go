package direct_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestAResultIsDeliveredAfterItsCallHasGivenUp(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p, scope := f.near(client.Options{TTL: 5 * time.Second}), client.Scope{ID: "report"}
		_, err := p.Once(f.Context(), scope, "key", func(context.Context, client.Token) error { p.Set(memstore.Refusing); return nil })
		if !errors.Is(err, client.ErrNotRecorded) {
			f.Fatalf("got %v without a store", err)
		}
		<-time.After(5 * time.Minute)
		p.Set(memstore.Up)
		<-time.After(time.Minute)
		if ran, err := f.near(client.Options{}).Once(f.Context(), scope, "key", nothing); ran || err != nil {
			f.Errorf("the key ran again: %v, %v", ran, err)
		}
	})
}

// A member bundles results once 44 requests are under way. Half of the runs are refused.
func TestAResultThatWasRecordedBesideARefusedOneCountsAfterALaterSuccess(t *testing.T) {
	withFleet(t, func(f *fleet) {
		near, far := f.near(client.Options{}), f.start(client.Options{TTL: time.Minute}, "", 200*time.Millisecond, 0)
		once := func(scope client.Scope, key string) {
			if ran, err := near.Once(f.Context(), scope, key, nothing); !ran || err != nil {
				f.Fatalf("%s of %s: got %v, %v", key, scope.ID, ran, err)
			}
		}
		var calls sync.WaitGroup
		var recorded []client.Scope
		started, finish := make(chan struct{}), make(chan struct{})
		for n := range 60 {
			scope, want := client.Scope{ID: fmt.Sprint("job/", n)}, []error{nil, client.ErrNotRecorded}[n%2]
			calls.Go(func() {
				ctx, cancel := context.WithCancel(f.Context())
				defer cancel()
				_, err := far.Once(ctx, scope, "key", func(context.Context, client.Token) error {
					started <- struct{}{}
					if <-finish; n%4 == 0 {
						time.AfterFunc(time.Millisecond, cancel) // while the result is under way
					}
					return nil
				})
				if !errors.Is(err, want) {
					f.Errorf("%s: got %v, want %v", scope.ID, err, want)
				}
			})
			if <-started; want == nil {
				recorded = append(recorded, scope)
				continue
			}
			evict := &controlpb.TransferRequest{Scope: scope.ID, Within: durationpb.New(0)}
			coretest.Must(controlpb.NewLeadershipRegistryServiceClient(near).Transfer(f.Context(), evict))
			once(scope, "key")
		}
		close(finish)
		for _, scope := range recorded {
			for job, _ := f.stored().Job(scope.ID); job.LastSuccess == nil; job, _ = f.stored().Job(scope.ID) {
				<-time.After(10 * time.Millisecond)
			}
			far.Set(memstore.Silent)
			once(scope, "later")
			far.Set(memstore.Up)
		}
		calls.Wait()
	})
}
