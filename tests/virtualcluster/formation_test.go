package virtualcluster_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// A cluster from omnirelay init has no candidates of its own, so a formation begins after every lock.
func TestOnlyAStartingServiceWaitsForARepeatedFormation(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster := newScenario(t, testcluster.Options{FormationMembers: 3})
		member := func() *client.Client { return cluster.Member(client.Options{MemberID: "billing"}) }
		locks := func(c *client.Client, n int) time.Duration {
			var calls sync.WaitGroup
			began := time.Now()
			for i := range n {
				calls.Go(func() {
					if err := c.Lock(t.Context(), client.Scope{ID: fmt.Sprint("account/", i)}, func(context.Context, client.Token) error { return nil }); err != nil {
						t.Error(err)
					}
				})
			}
			calls.Wait()
			return time.Since(began)
		}
		c := member()
		locks(c, 1) // the first formation
		if again, many, fresh := locks(c, 1), locks(c, 20), locks(member(), 1); again > 30*time.Millisecond || max(many, fresh) > time.Second/2 {
			t.Errorf("another lock took %v, twenty took %v, and that of a new process %v", again, many, fresh)
		}

		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		began := time.Now()
		err := member().Run(ctx, []client.Scope{{ID: "eu"}, {ID: "us"}}, func(context.Context, client.Token) error { stop(); return nil })
		if waited := time.Since(began); err != nil || waited < core.DefaultFormationWindow {
			t.Errorf("a service with two scopes was elected after %v: %v", waited, err)
		}
	})
}
