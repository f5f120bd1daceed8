package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// TestEveryNodeTellsWhenLeadersEnd asks each node for the leaders and follows their
// renewals, by SSE and by gRPC: no leader's end lies in the past, and it moves on.
func TestEveryNodeTellsWhenLeadersEnd(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{})
	pair, err := c.Authority.IssueClient(transport.RoleRead)
	if err != nil {
		t.Fatal(err)
	}
	sources := map[*harness.Node]*harness.EventSource{}
	for _, n := range c.Nodes {
		sources[n] = c.OpenEventSource(harness.SourceOptions{Pick: harness.Always(n), Query: "?includeRenewals=true&scope=" + core.GlobalControl})
	}
	for range 100 {
		for _, n := range c.Nodes {
			asked := time.Now()
			leaders, err := n.Leaders()
			if err != nil || len(leaders.ByScope) == 0 {
				t.Fatalf("%s tells of %d leaders: %v", n.ID, len(leaders.ByScope), err)
			}
			for scope, token := range leaders.ByScope {
				if !token.ExpiresAt.After(asked) {
					t.Fatalf("%s was asked at %v, and the leader of %s ends at %v", n.ID, asked, scope, token.ExpiresAt)
				}
			}
		}
	}
	for _, n := range c.Nodes {
		told, err := renewalsOverGRPC(t.Context(), controlpb.NewLeadershipControlServiceClient(dial(t, n.GRPC, c, pair)), 5)
		if err == nil {
			err = movingOn(told)
		}
		if err != nil {
			t.Errorf("%s over gRPC: %v", n.ID, err)
		}
		harness.Await(t, 10*time.Second, n.ID+" tells of renewals by SSE", func() error {
			var told []wire.Event
			for _, a := range sources[n].Events() {
				if a.Event.Kind == core.EventRenewed.String() {
					told = append(told, a.Event)
				}
			}
			if len(told) < 5 {
				return fmt.Errorf("%d renewals", len(told))
			}
			return movingOn(told)
		})
	}
}

// renewalsOverGRPC reads the next renewals of one scope.
func renewalsOverGRPC(ctx context.Context, from controlpb.LeadershipControlServiceClient, count int) (told []wire.Event, err error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	stream, err := from.Subscribe(ctx, &controlpb.LeadershipSubscribeRequest{Scope: core.GlobalControl, IncludeRenewals: true})
	for err == nil && len(told) < count {
		var p *controlpb.LeadershipEvent
		if p, err = stream.Recv(); err == nil && p.GetKind() == controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_RENEWED {
			var e wire.Event
			e, err = wire.EventFromProto(p)
			told = append(told, e)
		}
	}
	return told, err
}

// movingOn is nil when each renewal tells an end that was ahead of it, and the last a later
// one than the first.
func movingOn(told []wire.Event) error {
	for _, e := range told {
		if !e.Token.ExpiresAt.After(e.OccurredAt) {
			return fmt.Errorf("the renewal of %v tells the end %v", e.OccurredAt, e.Token.ExpiresAt)
		}
	}
	if first, last := told[0].Token.ExpiresAt, told[len(told)-1].Token.ExpiresAt; !last.After(first) {
		return fmt.Errorf("after %d renewals the end went from %v to %v", len(told), first, last)
	}
	return nil
}
