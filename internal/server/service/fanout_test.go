package service

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/system/bulk"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// countedNode is a served registry that counts how often it is read.
type countedNode struct {
	*apitest.Node
	reads  atomic.Int64
	server *Server
	conn   *grpc.ClientConn
}

func (n *countedNode) View(f func(*registry.Registry, replica.Status)) {
	n.reads.Add(1)
	n.Node.View(f)
}

func (n *countedNode) Poll(sub *registry.Subscription, limit int) ([]registry.StreamItem, time.Duration) {
	n.reads.Add(1)
	return n.Node.Poll(sub, limit)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func serveCounted(t *testing.T, shards int) *countedNode {
	n := &countedNode{Node: apitest.New(t)}
	for i := range shards {
		n.Declare(shard(i))
	}
	limiter := must(access.NewLimiter(access.Limits{RequestsPerSecond: 1e6, Burst: 1e6, StreamsPerCaller: 1000, SessionsPerMember: 1}))
	n.server = New(Options{Source: n, Gate: access.Gate{Limiter: limiter}, MaxStreams: 1000})
	n.server.queue = bulk.New(2)
	caller := access.Caller{Name: "alice", Key: "alice", Member: "alice", InProcess: true, Role: access.RoleAdmin}
	identify := grpc.StreamInterceptor(func(server any, s grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		return handle(server, &calling{ServerStream: s, ctx: access.WithCaller(s.Context(), caller)})
	})
	listener, server := bufconn.Listen(64<<10), grpc.NewServer(append(n.server.ServerOptions(), identify)...)
	n.server.Register(server)
	go func() { _ = server.Serve(listener) }()
	n.conn = must(grpc.NewClient("passthrough:///node", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(256<<10),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) })))
	t.Cleanup(func() { n.conn.Close(); server.Stop(); time.Sleep(time.Second) })
	return n
}

func shard(i int) string { return fmt.Sprintf("shard/orders/%04d", i) }

// work opens a session that campaigns for the shards, and is old enough to take them all.
func (n *countedNode) work(process string) uint64 {
	session := n.Apply(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
		MemberId: "orders", Process: process, Address: process + ".orders:8080", Weight: 1, TtlNs: int64(2 * time.Second),
		Stands: []*logpb.Stand{{Selector: &logpb.Selector{Kind: core.KindShard}}},
	}}})[0].Session
	n.Wall += int64(time.Hour)
	return session
}

// elect fills all vacancies, as a registrar would.
func (n *countedNode) elect() {
	for {
		var vacant []string
		if n.Node.View(func(g *registry.Registry, _ replica.Status) { vacant, _ = g.PlanElections(0) }); len(vacant) == 0 {
			return
		}
		n.Apply(&logpb.Command{Kind: &logpb.Command_Elect{Elect: &logpb.Elect{Scopes: vacant[:min(len(vacant), 500)]}}})
	}
}

// moveAll replaces the only worker so many times, and lets the streams run after each.
func (n *countedNode) moveAll(session uint64, times int) uint64 {
	for i := range times {
		next := n.work(fmt.Sprint("next-", i))
		n.Leave(session)
		n.elect()
		session = next
		time.Sleep(10 * time.Millisecond)
	}
	return session
}

func (n *countedNode) subscribe(t *testing.T, r *controlpb.LeadershipSubscribeRequest) controlpb.LeadershipControlService_SubscribeClient {
	return must(controlpb.NewLeadershipControlServiceClient(n.conn).Subscribe(t.Context(), r))
}

func TestAChangeWakesNoWatcherOfOtherScopes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, wait := serveCounted(t, 0), durationpb.New(time.Minute)
		session := n.Apply(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: "alice", Weight: 1, TtlNs: int64(time.Minute)}}})[0].Session
		polls := make(chan error, 200)
		for i := range 100 {
			n.subscribe(t, &controlpb.LeadershipSubscribeRequest{Scope: "quiet/*", IncludeRenewals: i%2 == 0})
			newRouter(n, fmt.Sprint("quiet/", i)).connect(t)
			go func() {
				_, err := controlpb.NewLeadershipViewServiceClient(n.conn).AwaitView(t.Context(), &controlpb.AwaitViewRequest{Session: session, ViewPosition: 1, Wait: wait})
				polls <- err
			}()
			go func() {
				_, err := controlpb.NewLeadershipJobKeyServiceClient(n.conn).AwaitKey(t.Context(), &controlpb.AwaitKeyRequest{Scope: "quiet/job", Key: "k", Wait: wait})
				polls <- err
			}()
		}
		for i := range 3 {
			synctest.Wait()
			n.reads.Store(0)
			n.Declare(fmt.Sprint("quieter/", i))
		}
		if synctest.Wait(); n.reads.Load() > 1 || len(polls) > 0 {
			t.Errorf("one change beside 400 watchers caused %d reads, and %d long polls have ended", n.reads.Load(), len(polls))
		}
	})
}

func TestAQuietStreamOutlastsTheHistory(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := serveCounted(t, 1000)
		events, r := n.subscribe(t, &controlpb.LeadershipSubscribeRequest{Scope: "quiet/*"}), newRouter(n, "quiet/*")
		must(events.Recv())
		r.connect(t)
		r.catchUp(t)
		n.moveAll(n.work("first"), core.MaxHistory/2000+2)
		n.Declare("quiet/a")
		if e := must(events.Recv()); e.GetScope() != "quiet/a" {
			t.Errorf("the next event is %v", e)
		}
		if r.catchUp(t); r.snapshots != 1 {
			t.Errorf("the router has got %d snapshots", r.snapshots)
		}
	})
}

func TestOnlyBulkWorkWaitsForASeat(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := serveCounted(t, 10)
		for _, class := range []bulk.Class{bulk.Lists, bulk.Events} {
			must(0, bulk.Acquire(n.server.queue.Context(t.Context(), "greedy", 0), class))
		}
		registry, mesh := controlpb.NewLeadershipRegistryServiceClient(n.conn), controlpb.NewLeadershipMeshServiceClient(n.conn)
		must(mesh.ReadStatus(t.Context(), &controlpb.ReadStatusRequest{}))
		must(registry.ListLeaders(t.Context(), &controlpb.ListLeadersRequest{Scope: shard(1)}))
		must(registry.DeclareScopes(t.Context(), &controlpb.DeclareScopesRequest{Scopes: []*controlpb.ScopeSpec{{Id: "new"}}}))
		for _, service := range Schema {
			for _, m := range service.Methods {
				if name := m.MethodName; name[:4] == "List" && name != "ListNodes" || name == "ReadAudit" {
					err := n.conn.Invoke(t.Context(), "/"+service.ServiceName+"/"+name, &controlpb.ReadStatusRequest{}, &controlpb.ReadStatusRequest{})
					if status.Code(err) != codes.ResourceExhausted {
						t.Errorf("%s did not wait: %v", name, err)
					}
				}
			}
		}
		if e := must(n.subscribe(t, &controlpb.LeadershipSubscribeRequest{HeartbeatMs: 1000}).Recv()); !wire.IsHeartbeat(e) {
			t.Errorf("a waiting stream has got %v, want a heartbeat", e)
		}
	})
}

func TestAStuckReaderHoldsNoSeat(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := serveCounted(t, 4096)
		n.moveAll(n.work("first"), 1)
		n.subscribe(t, &controlpb.LeadershipSubscribeRequest{})
		newRouter(n, "").connect(t)
		list := must(n.conn.NewStream(t.Context(), &grpc.StreamDesc{}, controlpb.LeadershipRegistryService_ListScopes_FullMethodName))
		must(0, list.SendMsg(&controlpb.ListScopesRequest{}))
		synctest.Wait()
		for _, class := range []bulk.Class{bulk.Lists, bulk.Events, bulk.Routes} {
			if err := bulk.Acquire(n.server.queue.Context(t.Context(), "other", 0), class); err != nil {
				t.Errorf("%v: %v", class, err)
			}
		}
	})
}
