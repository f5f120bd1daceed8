package service_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func (c *caller) shards() controlpb.LeadershipShardServiceClient {
	return controlpb.NewLeadershipShardServiceClient(c.conn)
}

func (c *caller) idleSession() uint64 {
	w := c.node.world
	opened, err := c.OpenSession(w.ctx(), &controlpb.OpenSessionRequest{Ttl: durationpb.New(time.Minute)})
	if err != nil {
		w.t.Fatal(err)
	}
	return opened.GetSession()
}

func (c *caller) closeIdle(session uint64) {
	if _, err := c.CloseSession(c.node.world.ctx(), &controlpb.CloseSessionRequest{Session: session}); err != nil {
		c.node.world.t.Fatal(err)
	}
}

func TestJoinShardsChecksItsCallerAndRequest(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		all, other := w.nodes[0].member("all"), w.nodes[0].member("worker-1")
		own, ended := all.idleSession(), all.idleSession()
		all.closeIdle(ended)
		for _, c := range []struct {
			by      *caller
			name    string
			count   uint32
			session uint64
			want    codes.Code
		}{
			{w.nodes[0].client(transport.RoleRead), "orders", 3, 0, codes.PermissionDenied},
			{other, "orders", 3, 0, codes.PermissionDenied},
			{all, "orders", 3, other.idleSession(), codes.PermissionDenied},
			{all, "a/b", 3, 0, codes.InvalidArgument},
			{all, "orders", 0, 0, codes.InvalidArgument},
			{all, "orders", 10_001, 0, codes.InvalidArgument},
			{all, "orders", 3, 999, codes.NotFound},
			{all, "orders", 3, ended, codes.FailedPrecondition},
			{all, "orders", 3, 0, codes.OK},
			{all, "orders", 5, 0, codes.FailedPrecondition},
			{all, "orders", 5, own, codes.FailedPrecondition},
			{all, "orders", 3, own, codes.OK},
			{all, "orders", 3, own, codes.OK},
		} {
			answer, err := c.by.shards().JoinShards(w.ctx(), &controlpb.JoinShardsRequest{Name: c.name, Count: c.count, Session: c.session})
			if status.Code(err) != c.want || answer.GetReady() != (err == nil) || answer.GetUnlabelled() {
				t.Errorf("%+v: %v, %v", c, answer, err)
			}
		}
		for count, want := range map[uint32]codes.Code{0: codes.InvalidArgument, 3: codes.OK, 5: codes.FailedPrecondition} {
			_, err := w.nodes[0].client(transport.RoleRead).shards().SummarizeShards(w.ctx(), &controlpb.SummarizeShardsRequest{Name: "orders", Count: &count})
			if status.Code(err) != want {
				t.Errorf("a check of %d shards: %v", count, err)
			}
		}
	})
}

// Both workers have found the set without labels before, so the declared shards refuse neither of them.
func TestOfTwoCountsThatJoinAtOnceAtMostOneIsReady(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 3)
		callers := map[uint32]*caller{2: w.nodes[1].member("all"), 3: w.nodes[2].member("all")}
		sessions := map[uint32]uint64{2: callers[2].idleSession(), 3: callers[3].idleSession()}
		for round := range 10 {
			name, ready := fmt.Sprint("set-", round), make(chan uint32, 2)
			w.declare(shardset.Scope(name, 0))
			var joins sync.WaitGroup
			for count, c := range callers {
				request := &controlpb.JoinShardsRequest{Name: name, Count: count, Session: sessions[count], Unlabelled: true}
				joins.Go(func() {
					if answer, err := c.shards().JoinShards(w.ctx(), request); answer.GetReady() {
						ready <- count
					} else if err != nil && status.Code(err) != codes.FailedPrecondition {
						t.Error(err)
					}
				})
			}
			if joins.Wait(); len(ready) > 1 {
				t.Errorf("both counts of %s are ready", name)
			}
		}
	})
}

func TestAWorkerWaitsUntilARefusedCountHasLeft(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		c := w.nodes[0].member("all")
		w.declare(shardset.Scope("orders", 0))
		join := func(session uint64) bool {
			answer, err := c.shards().JoinShards(w.ctx(), &controlpb.JoinShardsRequest{Name: "orders", Count: 1, Session: session})
			if err != nil || !answer.GetUnlabelled() {
				t.Fatal(answer, err)
			}
			return answer.GetReady()
		}
		first, refused, second := join(c.idleSession()), c.idleSession(), c.idleSession()
		if _, err := c.Stand(w.ctx(), &controlpb.StandRequest{Session: refused, Selector: shardset.JoinSelector("orders", 2)}); err != nil {
			t.Fatal(err)
		}
		beside := join(second)
		c.closeIdle(refused)
		if after := join(second); !first || beside || !after {
			t.Errorf("ready at first: %v; beside the other count: %v; afterwards: %v", first, beside, after)
		}
	})
}
