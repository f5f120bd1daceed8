package client

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// A node replaces a base of 0 with its current revision, so a late copy without a base would open a second session.
func TestEveryCopyOfTheFirstOpeningHasTheSameBase(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "a")
		nodes := []*node{r.serve(), r.serve()}
		var mu sync.Mutex
		bases, revisions := map[uint64]bool{}, map[uint64]bool{}
		for i, n := range nodes {
			revision := uint64(i + 1)
			n.change(func() {
				n.welcome.Revision = revision
				n.refuses = func(c *logpb.Command) *core.Result {
					mu.Lock()
					defer mu.Unlock()
					if c.GetOpenSession() != nil {
						bases[c.Base], revisions[revision] = true, true
					}
					if len(revisions) < len(nodes) { // sends the member to the other node
						return &core.Result{Code: string(core.CodeUnavailable)}
					}
					return nil
				}
			})
		}
		next(t, "a call", stand(t, newClient(t, "alice", nodes, longLease), "a").begun)
		mu.Lock()
		defer mu.Unlock()
		if len(bases) != 1 || bases[0] {
			t.Errorf("the copies have the bases %v", bases)
		}
	})
}

func TestABackOffThatIsTooOldIsRepeatedAndForgotten(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const revision = 900
		n := newRegistry(t, "a", "b").serve()
		c := newClient(t, "alice", []*node{n}, longLease)
		next(t, "a call", stand(t, c, "a").begun)
		var repeated atomic.Bool
		n.change(func() {
			n.refuses = func(c *logpb.Command) *core.Result {
				rests := len(c.GetResign().GetRests()) > 0
				if rests && c.Base < revision {
					return &core.Result{Code: string(core.CodeTooOld), Revision: revision}
				}
				repeated.CompareAndSwap(false, rests)
				return nil
			}
		})
		c.mu.Lock()
		c.session.own.member.Rest("b")
		c.mu.Unlock()
		c.session.poke()
		poll.Within(t, within, "the request is repeated with the new base", repeated.Load)
		poll.Within(t, within, "no request is awaited", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return len(c.runner.asked) == 0
		})
	})
}

// forgetfulPlacement has discarded the replies before revision 500.
type forgetfulPlacement struct {
	controlpb.UnimplementedLeadershipPlacementServiceServer
	requests chan *controlpb.AssignRequest
}

func (p forgetfulPlacement) Assign(_ context.Context, r *controlpb.AssignRequest) (*controlpb.AssignResponse, error) {
	p.requests <- proto.CloneOf(r)
	if r.Base != 0 && r.Base < 500 {
		refusal := wire.Refusal{Code: codes.FailedPrecondition, Reason: string(core.CodeTooOld), Text: "too-old: base: send it again with this revision: 900"}
		return nil, refusal.Status().Err()
	}
	return &controlpb.AssignResponse{Revision: r.Base + 1}, nil
}

// Without a base, a late copy of one call would undo the next.
func TestAssignmentsHaveABase(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		nodes := nowhere(t)
		l := nodes[0].registry.network.Listen(nodes[0].address)
		p, server := forgetfulPlacement{requests: make(chan *controlpb.AssignRequest, 100)}, grpc.NewServer()
		controlpb.RegisterLeadershipPlacementServiceServer(server, p)
		go func() { _ = server.Serve(l) }()
		defer server.Stop()
		c := newClient(t, "alice", nodes, longLease)
		for range 2 {
			if err := c.Assign(t.Context(), Token{Scope: "coordinator", Fence: 1}, Assignment{Scope: "a", Member: "bob"}); err != nil {
				t.Fatal(err)
			}
		}
		var bases []uint64
		for seen := map[string]bool{}; len(p.requests) > 0; {
			if r := <-p.requests; !seen[r.RequestId] {
				seen[r.RequestId], bases = true, append(bases, r.Base)
			}
		}
		if got := fmt.Sprint(bases); got != "[1 900 901]" {
			t.Errorf("the requests have the bases %s", got)
		}
	})
}
