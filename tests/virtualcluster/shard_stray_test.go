package virtualcluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// A slip is a command that runs under a scope below the prefix of a set of four shards.
type slip struct {
	id         string
	configured bool // the shards were declared without labels
	early      bool // no worker has started yet
}

func TestAStrayScopeStopsNobody(t *testing.T) {
	for _, s := range []slip{
		{id: "3"}, {id: "0004"}, {id: "0070"},
		{id: "3", early: true}, {id: "0000", early: true}, {id: "0002", early: true}, {id: "0070", early: true},
		{id: "3", configured: true}, {id: "0004", configured: true}, {id: "0070", configured: true},
	} {
		virtual.Run(t, fmt.Sprintf("%+v", s), s.play)
	}
}

func (s slip) play(t *testing.T) {
	c := newScenario(t, testcluster.Options{})
	open := func(id string) *shards.Set {
		return must(shards.Open(t.Context(), c.Member(client.Options{MemberID: id}), "orders", 4))
	}
	router, person := open("router"), c.Member(client.Options{MemberID: "person"})
	for shard := 0; s.configured && shard < 4; shard++ {
		must(c.Registry().DeclareScopes(t.Context(), &controlpb.DeclareScopesRequest{Scopes: []*controlpb.ScopeSpec{{Id: router.Scope(shard)}}}))
	}
	workers := map[string]*shards.Set{}
	start := func(id string) {
		workers[id] = open(id)
		runShards(t, workers[id])
		time.Sleep(20 * time.Second)
	}
	if !s.early {
		start("a")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if err := person.Run(ctx, []client.Scope{{ID: "shard/orders/" + s.id}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil }); err != nil {
		t.Fatal(err)
	}
	if _ = person.Close(); s.early {
		start("a")
	}
	c.Cut("a")
	time.Sleep(10 * time.Second)
	c.Heal("a")
	start("b")
	for n := range 40 {
		key := fmt.Sprint(n)
		owner := must(router.Owner(t.Context(), key))
		if err := workers[owner.LeaderID].Do(t.Context(), key, func(context.Context) error { return nil }); err != nil {
			t.Fatal(err)
		}
	}
	coordinator := must(open("coordinator").Coordinate(client.Token{}, "http://worker/load", c.Transport("coordinator")))
	if l := must(coordinator.Loads(t.Context())); len(l.Processes) != 2 {
		t.Errorf("the coordinator sees %+v, want two workers", l.Processes)
	}
	for _, count := range []int{1, 3, 6, 71} {
		if _, err := shards.Open(t.Context(), c.Member(client.Options{MemberID: "other"}), "orders", count); err == nil {
			t.Errorf("the count %d is accepted too", count)
		}
	}
}
