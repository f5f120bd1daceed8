package virtualcluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
)

// The functions return one after another within a round trip, so most resignations are still unsent after the last one.
func TestClosingAfterADrainKeepsThePreparedSuccessors(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster := leadershiptest.Start(t, leadershiptest.Options{Latency: 20 * time.Millisecond})
		var scopes []client.Scope
		for n := range 12 {
			scopes = append(scopes, client.Scope{ID: fmt.Sprint("part/", n)})
		}
		var processes sync.WaitGroup
		defer processes.Wait()
		life, end := context.WithCancel(t.Context())
		defer end()
		stopping, cancel := context.WithTimeout(life, 15*time.Second)
		defer cancel()
		old, released := cluster.Member(client.Options{MemberID: "old"}), time.Now().Add(20*time.Second)
		processes.Go(func() {
			err := old.RunAndDrain(stopping, scopes, time.Minute, func(ctx context.Context, token client.Token) error {
				<-ctx.Done()
				<-time.After(time.Until(released) + time.Duration((token.Fence+7)%12)*time.Millisecond)
				return nil
			})
			if err := errors.Join(err, old.Close()); err != nil {
				t.Error(err)
			}
		})
		<-time.After(time.Second)
		warm := make(chan bool, 10*len(scopes))
		for _, name := range []string{"a", "b", "c"} {
			var prepared sync.Map
			c := cluster.Member(client.Options{MemberID: name, Prepare: func(_ context.Context, token client.Token) error {
				prepared.Store(token.Scope, true)
				return nil
			}})
			processes.Go(func() {
				_ = c.Run(life, scopes, func(ctx context.Context, token client.Token) error {
					_, is := prepared.Load(token.Scope)
					warm <- is
					<-ctx.Done()
					return nil
				})
			})
		}
		for range scopes {
			if !<-warm {
				t.Error("a process leads a scope for which it has not prepared")
			}
		}
	})
}
