package leadershiptest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/leadershiptest"
)

func TestBilling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := leadershiptest.Start(t, leadershiptest.Options{})
		stopped := make(chan error, 10)
		bill := func(ctx context.Context, _ client.Token) error { // your function
			<-ctx.Done()
			stopped <- context.Cause(ctx)
			return nil
		}
		start := func(name string) *client.Client {
			c := cluster.Member(client.Options{MemberID: name})
			go func() { _ = c.Run(t.Context(), []client.Scope{{ID: "billing"}}, bill) }()
			return c
		}
		alice := start("alice")
		old := cluster.AwaitLeader("billing", alice)
		bob, ledger := start("bob"), cluster.Guard()

		// Alice is paused until her lease expires. The ledger refuses her stale token.
		cluster.Pause("alice")
		next := cluster.AwaitLeader("billing", bob)
		if err := ledger.Admit(t.Context(), next.Scope, next.Fence); err != nil {
			t.Fatal(err)
		}
		if _, stale := fence.StaleFrom(ledger.Admit(t.Context(), old.Scope, old.Fence)); !stale {
			t.Error("the ledger admitted a stale token")
		}
		cluster.Resume("alice")
		if cause := <-stopped; !errors.Is(cause, client.ErrLeaseLapsed) {
			t.Errorf("Alice stopped because: %v", cause)
		}

		// In a handover or partition, the old leader stops first.
		cluster.Transfer("billing", alice)
		if len(stopped) != 1 || !errors.Is(<-stopped, client.ErrHandOver) {
			t.Error("Bob has not handed over")
		}
		cluster.Cut("alice")
		cluster.AwaitLeader("billing", bob)
		if len(stopped) != 1 {
			t.Error("Alice has not stopped")
		}
	})
}
