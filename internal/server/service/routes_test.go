package service

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/member/routefeed"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// testRouter reads only when it is told to.
type testRouter struct {
	node    *countedNode
	pattern string
	reader  routefeed.Reader
	stream  controlpb.LeadershipRouteService_FollowRoutesClient
	leave   func()

	table                              map[string]routefeed.Leadership
	bytes, updates, snapshots, expired int
}

func newRouter(n *countedNode, pattern string) *testRouter {
	r := &testRouter{node: n, pattern: pattern, leave: func() {}}
	r.reader.Apply = func(u routefeed.Update) {
		if r.updates++; u.Replaces {
			r.snapshots, r.table = r.snapshots+1, map[string]routefeed.Leadership{}
		}
		for _, c := range slices.Concat(u.Parts...) {
			if c.Expired {
				r.expired++
			}
			if c.Led() {
				r.table[c.Scope] = c.Leadership
			} else if c.Ended {
				delete(r.table, c.Scope)
			}
		}
	}
	return r
}

func (r *testRouter) connect(t *testing.T) {
	r.leave()
	ctx, leave := context.WithCancel(t.Context())
	r.stream, r.leave = must(controlpb.NewLeadershipRouteServiceClient(r.node.conn).FollowRoutes(ctx)), leave
	must(0, r.stream.Send(r.reader.Resume(r.pattern)))
}

func (r *testRouter) read() *controlpb.RouteBatch {
	b := must(r.stream.Recv())
	if must(0, r.reader.Batch(b)); b.Confirm {
		must(0, r.stream.Send(&controlpb.FollowRoutesRequest{}))
	}
	r.bytes += 5 + proto.Size(b)
	return b
}

// catchUp reads for a second, and compares the table with the registry.
func (r *testRouter) catchUp(t *testing.T) {
	t.Helper()
	for began := time.Now(); time.Since(began) < time.Second; {
		r.read()
	}
	var leaders []core.Token
	r.node.Node.View(func(g *registry.Registry, _ replica.Status) { leaders = g.List().Tokens() })
	leaders = slices.DeleteFunc(leaders, func(l core.Token) bool { return !core.MatchScope(r.pattern, l.Scope) })
	if len(leaders) != len(r.table) {
		t.Fatalf("the router has %d leaders, want %d", len(r.table), len(leaders))
	}
	for _, l := range leaders {
		have := r.table[l.Scope].Token(l.Scope)
		if have.ExpiresAt = (time.Time{}); !reflect.DeepEqual(have, wire.TokenOf(l)) {
			t.Fatalf("the router has %+v, want %+v", have, wire.TokenOf(l))
		}
	}
}

func (n *countedNode) crash(session uint64) {
	n.Apply(&logpb.Command{Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: session, Exited: true}}})
}

func TestRoutesFollowTheRegistryAcrossInterruptions(t *testing.T) {
	for seed := range uint64(6) {
		virtual.Run(t, fmt.Sprint(seed), func(t *testing.T) {
			n, rng := serveCounted(t, 2000), rand.New(rand.NewPCG(seed, 0))
			workers := []uint64{n.work("a"), n.work("b"), n.work("c")}
			n.elect()
			routers := []*testRouter{newRouter(n, "shard/orders/*"), newRouter(n, "shard/orders/*"), newRouter(n, shard(7))}
			for _, r := range routers {
				r.connect(t)
			}
			for step := range 120 {
				i := rng.IntN(3)
				switch r := routers[rng.IntN(3)]; rng.IntN(12) {
				case 0:
					n.crash(workers[i])
					workers[i] = n.work(fmt.Sprint("w", step))
				case 1:
					n.elect()
					n.Retire(shard(10 + step))
				case 2, 3:
					r.connect(t)
				case 4:
					r.catchUp(t)
					r.reader = routefeed.Reader{Apply: r.reader.Apply}
					r.connect(t)
				case 5:
					time.Sleep(time.Duration(rng.IntN(1500)) * time.Millisecond)
				default:
					r.read()
				}
			}
			for _, r := range routers {
				r.catchUp(t)
			}
		})
	}
}

func TestAnInterruptedSnapshotContinues(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := serveCounted(t, 4096)
		n.work("a")
		b := n.work("b")
		n.elect()
		r, routes := newRouter(n, "shard/*"), 0
		for r.connect(t); r.snapshots == 0 && routes < 2*4096; {
			if batch := r.read(); batch.Kind == controlpb.RouteBatchKind_ROUTE_BATCH_KIND_SNAPSHOT {
				if routes == 0 { // what has arrived is out of date, and the next part is from another snapshot
					n.crash(b)
					n.elect()
					time.Sleep(5 * time.Second)
				}
				routes += len(batch.Routes)
				r.connect(t)
			}
		}
		if r.catchUp(t); routes >= 2*4096 {
			t.Errorf("a snapshot of 4,096 leaders took %d routes", routes)
		}
	})
}

func TestASlowRouterGetsLess(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := serveCounted(t, 1000)
		session, r := n.moveAll(n.work("first"), 1), newRouter(n, "shard/*")
		r.connect(t)
		r.catchUp(t)
		r.bytes = 0
		session = n.moveAll(session, 1)
		r.catchUp(t)
		once := r.bytes
		session = n.moveAll(session, 15)
		if r.catchUp(t); once > 30*1000 || r.bytes-once > 6*once || r.snapshots != 1 {
			t.Errorf("moving 1,000 shards took %d bytes, and 15 times took %d with %d snapshots", once, r.bytes-once, r.snapshots)
		}
		n.moveAll(session, 25)
		if r.catchUp(t); r.snapshots != 2 {
			t.Errorf("a router behind the history has got %d snapshots", r.snapshots)
		}
	})
}

func TestRoutersShareEncodingsAndAnIdleOneDoesNotWait(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := serveCounted(t, 5)
		a, routers := n.work("a"), make([]*testRouter, 100)
		n.work("b")
		for i := range routers {
			routers[i] = newRouter(n, "shard/*")
			routers[i].connect(t)
		}
		synctest.Wait()
		var before core.Cursor
		n.View(func(g *registry.Registry, _ replica.Status) { before = g.EndCursor() })
		began := time.Now()
		n.crash(a)
		for _, r := range routers {
			for r.expired < 5 && time.Since(began) == 0 {
				r.read()
			}
		}
		if time.Since(began) > 0 {
			t.Errorf("the routers did not all learn of five expiries at once")
		}
		n.reads.Store(0)
		must(n.server.streams.Routes().Update("shard/*", before, before))
		if must(n.server.streams.Routes().Snapshot("shard/*")); n.reads.Load() > 0 {
			t.Errorf("another router would cause %d reads", n.reads.Load())
		}
		for i := range 1000 {
			n.Declare(shard(5 + i))
			time.Sleep(time.Millisecond)
		}
		if routers[0].catchUp(t); routers[0].updates > 32 {
			t.Errorf("1,000 entries in a second took %d updates", routers[0].updates)
		}
	})
}

func TestAMassMoveReachesManyRoutersInFewUpdates(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := serveCounted(t, 100)
		session, routers := n.work("first"), make([]*testRouter, 100)
		for i := range routers {
			routers[i] = newRouter(n, "shard/*")
			routers[i].connect(t)
		}
		r := routers[0]
		r.catchUp(t)
		r.updates = 0
		for range 20 {
			session = n.moveAll(session, 1)
			time.Sleep(50 * time.Millisecond)
		}
		// A move is two entries. The idle router may get the first, which is small and causes no pause, as an update of its own.
		const small, large = 1, 5
		if r.catchUp(t); r.updates > small+large {
			t.Errorf("20 moves of 100 shards in a second took %d updates", r.updates)
		}
	})
}

func TestACursorOfAnotherHistoryGetsASnapshot(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := serveCounted(t, 5)
		n.work("a")
		r := newRouter(n, "shard/*")
		must(0, r.reader.Batch(&controlpb.RouteBatch{Kind: controlpb.RouteBatchKind_ROUTE_BATCH_KIND_UPDATE, Revision: 1e9}))
		r.connect(t)
		r.catchUp(t)
	})
}

func TestAStreamOfRoutesEndsWithItsCause(t *testing.T) {
	type requests = []*controlpb.FollowRoutesRequest
	for name, test := range map[string]struct {
		send requests
		want codes.Code
	}{
		"no request":       {nil, codes.DeadlineExceeded},
		"bad pattern":      {requests{{Scope: "a*"}}, codes.InvalidArgument},
		"no cursor":        {requests{{SnapshotAfter: "a"}}, codes.InvalidArgument},
		"surplus requests": {requests{{}, {}}, codes.InvalidArgument},
		"stale node":       {requests{{}}, codes.Unavailable},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			n := serveCounted(t, 1)
			stream, err := controlpb.NewLeadershipRouteServiceClient(n.conn).FollowRoutes(t.Context())
			for _, r := range test.send {
				must(0, stream.Send(r))
			}
			time.Sleep(10 * time.Second)
			n.SetReady("it is cut off")
			for began := time.Now(); err == nil && time.Since(began) < time.Second; {
				_, err = stream.Recv()
			}
			if status.Code(err) != test.want {
				t.Errorf("have %v, want %v", err, test.want)
			}
		})
	}
}
