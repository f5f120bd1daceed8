package client

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func declare(ctx context.Context, c *Client, scope string) error {
	_, err := controlpb.NewLeadershipRegistryServiceClient(c).DeclareScopes(ctx, &controlpb.DeclareScopesRequest{RequestId: scope, Scopes: []*controlpb.ScopeSpec{{Id: scope}}})
	return err
}

// A call goes to the node that answered last, to another when that one is gone, and to one that
// came later when all that the client was given are gone.
func TestCallsFollowTheNodes(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t)
		nodes := []*node{r.serve(), r.serve()}
		late := r.serve()
		c := newClient(t, "alice", nodes)
		for _, scope := range []string{"a", "b", "c"} {
			if err := declare(t.Context(), c, scope); err != nil {
				t.Fatal(err)
			}
		}
		first := nodes[0]
		if first.calls() == 0 {
			first = nodes[1]
		}
		if first.calls() != 3 {
			t.Errorf("the first node was called %d times, want all of 3", first.calls())
		}
		r.mu.Lock()
		r.nodes = []string{late.address}
		r.mu.Unlock()
		c.caller.learn()
		for i, n := range nodes {
			n.stop()
			if err := declare(t.Context(), c, "d"+strings.Repeat("d", i)); err != nil {
				t.Errorf("with %d nodes gone: %v", i+1, err)
			}
		}
		late.stop()
		if err := declare(t.Context(), c, "e"); status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), late.address) {
			t.Errorf("with no node left: %v", err)
		}
	})
}

// A node that cannot serve now is asked again until the time is up; then its own words tell why.
func TestCallsWaitForNodesThatAreThere(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t)
		n, gone := r.serve(), r.serve()
		gone.stop()
		c := newClient(t, "alice", []*node{n, gone})
		busy, err := status.New(codes.Unavailable, "no registrar").WithDetails(n.welcome)
		if err != nil {
			t.Fatal(err)
		}
		n.change(func() { n.refusal = busy.Err() })
		first, stop := context.WithTimeout(t.Context(), 2*time.Second)
		defer stop()
		if err := declare(first, c, "a"); err == nil || !strings.Contains(err.Error(), "no registrar") {
			t.Errorf("after the time was up: %v", err)
		}
		time.AfterFunc(time.Second, func() { n.change(func() { n.stalled = true }) })
		short, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := declare(short, c, "a"); err == nil || !strings.Contains(err.Error(), "no registrar") {
			t.Errorf("after the time was up during a call: %v", err)
		}
		n.change(func() { n.stalled = false })
		done := make(chan error)
		go func() { done <- declare(t.Context(), c, "a") }()
		before := n.calls()
		poll.Within(t, within, "called again", func() bool { return n.calls() > before })
		n.change(func() { n.refusal = nil })
		if err := next(t, "an answer", done); err != nil {
			t.Error(err)
		}
	})
}
