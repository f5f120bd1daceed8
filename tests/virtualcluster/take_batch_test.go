package virtualcluster_test

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/client"
)

func TestConcurrentTakesShareRequests(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that the calls are all ready when the first one yields
	forLocksAndJobs(t, func(t *testing.T, cluster scenario, call func(*client.Client, client.Scope, work) error) {
		const atOnce = 100
		tap := newCallTap()
		c, rival := tap.member(cluster, client.Options{MemberID: "web"}), cluster.Member(client.Options{MemberID: "rival"})
		release, holds := make(chan struct{}), make(chan struct{})
		var holder sync.WaitGroup
		defer holder.Wait()
		defer close(release)
		holder.Go(func() {
			must(0, call(rival, client.Scope{ID: "held"}, func(context.Context, client.Token) error { close(holds); <-release; return nil }))
		})
		<-holds
		must(0, call(c, client.Scope{ID: "first"}, noWork))

		// burst returns the requests of calls that must each run once and at once, beside one that must not run.
		burst := func(refusal codes.Code) map[string]int {
			tap.reset(func(method string) error {
				if method == "BatchCalls" {
					return status.Error(refusal, "refused")
				}
				return nil
			})
			var calls sync.WaitGroup
			began := time.Now()
			for i := range atOnce {
				calls.Go(func() {
					var runs atomic.Int32
					scope, want := client.Scope{ID: fmt.Sprint("account/", i)}, int32(1)
					if i == atOnce/2 {
						scope, want = client.Scope{ID: "held", NoWait: true}, 0
					}
					err := call(c, scope, func(_ context.Context, token client.Token) error {
						if runs.Add(1); token.Scope != scope.ID {
							t.Errorf("%s got the token of %s", scope.ID, token.Scope)
						}
						return nil
					})
					if runs.Load() != want || (err == nil) != (want == 1) {
						t.Errorf("with %v, %s ran %d times: %v", refusal, scope.ID, runs.Load(), err)
					}
				})
			}
			if calls.Wait(); time.Since(began) > time.Second {
				t.Errorf("with %v, the calls took %v", refusal, time.Since(began))
			}
			requests, _ := tap.reset(nil)
			return requests
		}

		if requests := burst(codes.OK); requests["BatchCalls"]+requests["TakeRun"] > atOnce/2 {
			t.Errorf("%d calls made the requests %v", atOnce, requests)
		}
		if requests := burst(codes.Unimplemented); requests["BatchCalls"] == 0 || requests["TakeRun"] != atOnce {
			t.Errorf("a node without batches got %v", requests)
		}
		if requests := burst(codes.Unimplemented); requests["BatchCalls"] > 0 {
			t.Errorf("a node that has just refused a batch got %v", requests)
		}
		<-time.After(time.Minute)
		must(0, call(c, client.Scope{ID: "first"}, noWork))
		if requests := burst(codes.OK); requests["BatchCalls"] == 0 {
			t.Errorf("an upgraded node got %v", requests)
		}
	})
}
