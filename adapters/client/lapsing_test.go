package client

import (
	"context"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestLapsingPrecedesTheEndOfTheLeaseWhileAFunctionStops(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const ttl = 4 * testTTL
		n, calls := newRegistry(t, "a").serve(), make(chan context.Context, 1)
		c := newClient(t, "bob", []*node{n}, func(o *Options) { o.TTL, o.Margin = ttl, ttl*2/5 })
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() {
			_ = c.Run(ctx, []Scope{{ID: "a"}}, func(led context.Context, _ Token) error {
				calls <- led
				<-t.Context().Done()
				return nil
			})
		}()
		led := next(t, "a call", calls)
		if stop(); Lapsing(led) || !Lapsing(ctx) {
			t.Errorf("Lapsing is %t for a function that stops, and %t outside Run", Lapsing(led), Lapsing(ctx))
		}
		n.change(func() { n.lonely = true })
		poll.Until(t, "the lease lapses", func() bool { return Lapsing(led) })
		if err := Leading(led); err != nil {
			t.Errorf("no margin is left: %v", err)
		}
	})
}
