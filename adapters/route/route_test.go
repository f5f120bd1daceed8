package route_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/leadershiptest"
)

const scope = "billing/eu"

// world is a service of some members, and one who calls it.
type world struct {
	*leadershiptest.Cluster
	t       *testing.T
	grpc    bool
	table   *route.Table
	conn    *grpc.ClientConn
	web     *http.Client
	load    time.Duration // how long a leader takes before it serves
	linger  time.Duration
	handled atomic.Int64
}

type member struct {
	*client.Client
	gate route.Gate
	kill func() // its server
}

func newWorld(t *testing.T, byGRPC bool) *world {
	w := &world{Cluster: leadershiptest.Start(t, leadershiptest.Options{}), t: t, grpc: byGRPC}
	w.table = route.Follow(t.Context(), w.Member(client.Options{MemberID: "watcher"}), "billing/*")
	w.web = &http.Client{Transport: w.table.Transport(scope, w.Transport("caller"))}
	var err error
	if w.conn, err = grpc.NewClient("leader:///"+scope, append(w.table.DialOptions(), w.DialOption("caller"), grpc.WithTransportCredentials(insecure.NewCredentials()))...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.conn.Close() })
	return w
}

// byBoth tells a story by HTTP and by gRPC. Alice leads, and has been called.
func byBoth(t *testing.T, story func(t *testing.T, w *world, alice, bob *member)) {
	for _, protocol := range []string{"http", "grpc"} {
		t.Run(protocol, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, protocol == "grpc")
				alice := w.join("alice")
				w.answers("alice", 5*time.Second)
				story(t, w, alice, w.join("bob"))
			})
		})
	}
}

// handle works for as long as it is asked to, and says under whose authority.
func (w *world) handle(ctx context.Context, asked string) string {
	w.handled.Add(1)
	d, err := time.ParseDuration(asked)
	if err != nil {
		return err.Error()
	}
	select {
	case <-time.After(d):
		a, _ := fence.From(ctx)
		return a.Leader
	case <-ctx.Done():
		return context.Cause(ctx).Error()
	}
}

func (w *world) join(name string) *member {
	m, l := &member{Client: w.Member(client.Options{MemberID: name, Address: name + ":80"})}, w.Listen(name+":80")
	if m.gate.Linger = w.linger; w.grpc {
		s := grpc.NewServer(m.gate.ServerOptions("/open")...)
		s.RegisterService(w.service("test"), nil)
		s.RegisterService(w.service("open"), nil)
		m.kill = s.Stop
		go func() { _ = s.Serve(l) }()
	} else {
		s := &http.Server{Handler: m.gate.Handler(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
			asked, _ := io.ReadAll(r.Body)
			fmt.Fprint(out, w.handle(r.Context(), string(asked)))
		}))}
		m.kill = func() { _ = s.Close() }
		go func() { _ = s.Serve(l) }()
	}
	w.t.Cleanup(m.kill)
	load := w.load
	go func() {
		_ = m.Run(w.t.Context(), []client.Scope{{ID: scope}}, func(ctx context.Context, t client.Token) error {
			time.Sleep(load)
			return m.gate.Serve(ctx, t)
		})
	}()
	return m
}

func (w *world) service(name string) *grpc.ServiceDesc {
	return &grpc.ServiceDesc{ServiceName: name,
		Methods: []grpc.MethodDesc{{MethodName: "Call", Handler: func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			asked := &wrapperspb.StringValue{}
			_ = decode(asked)
			return intercept(ctx, asked, &grpc.UnaryServerInfo{FullMethod: "/" + name + "/Call"}, func(ctx context.Context, _ any) (any, error) {
				answer := wrapperspb.String(w.handle(ctx, asked.Value))
				if asked.Value == "pass a refusal on" {
					return nil, &route.MisroutedError{Scope: "another", Fence: 77}
				}
				return answer, nil
			})
		}}},
		Streams: []grpc.StreamDesc{{StreamName: "Stream", ClientStreams: true, ServerStreams: true, Handler: func(_ any, s grpc.ServerStream) error {
			_ = s.SendMsg(wrapperspb.String(w.handle(s.Context(), "0s")))
			return s.RecvMsg(&wrapperspb.StringValue{})
		}}},
	}
}

func (w *world) call(asked string) (string, error) {
	if w.grpc {
		answer := &wrapperspb.StringValue{}
		err := w.conn.Invoke(w.t.Context(), "/test/Call", wrapperspb.String(asked), answer)
		return answer.Value, err
	}
	r, _ := http.NewRequest(http.MethodPost, "http://leader/", strings.NewReader(asked))
	r.GetBody = nil // like a request that is forwarded
	answer, err := w.web.Do(r)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	return string(text), err
}

// answers makes a call, which one member has to handle, once and in time.
func (w *world) answers(who string, within time.Duration) {
	w.t.Helper()
	began, before := time.Now(), w.handled.Load()
	got, err := w.call("0s")
	if n := w.handled.Load() - before; err != nil || got != who || n != 1 || time.Since(began) > within {
		w.t.Errorf("handled %d times, by %q after %v: %v; want %s within %v", n, got, time.Since(began), err, who, within)
	}
}

func TestCallsFollowHandOversAndNoneFails(t *testing.T) {
	byBoth(t, func(t *testing.T, w *world, alice, bob *member) {
		var over atomic.Bool
		calls := make(chan int64)
		go func() {
			n := int64(1)
			for ; !over.Load(); n++ {
				began := time.Now()
				if _, err := w.call("1ms"); err != nil || time.Since(began) > 50*time.Millisecond {
					t.Errorf("a call took %v: %v", time.Since(began), err)
				}
			}
			calls <- n
		}()
		for range 10 {
			w.Transfer(scope, bob.Client)
			w.Transfer(scope, alice.Client)
		}
		over.Store(true)
		if n := <-calls; n != w.handled.Load() {
			t.Errorf("%d calls were handled %d times", n, w.handled.Load())
		}
	})
}

func TestACallByAnOldTableIsRefusedAndSentAgain(t *testing.T) {
	byBoth(t, func(t *testing.T, w *world, alice, bob *member) {
		w.Cut("watcher")
		w.Transfer(scope, bob.Client)
		w.Transfer(scope, alice.Client) // the address is right again, the fence is not
		if _, err := w.call("0s"); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "under fence 1") || w.handled.Load() != 1 {
			t.Errorf("handled %d calls: %v", w.handled.Load(), err)
		}
		w.Transfer(scope, bob.Client)
		time.AfterFunc(time.Second, func() { w.Heal("watcher") })
		w.answers("bob", 3*time.Second)
	})
}

func TestACallWaitsForTheSuccessorOfAKilledLeader(t *testing.T) {
	byBoth(t, func(_ *testing.T, w *world, alice, _ *member) {
		alice.kill()
		time.Sleep(10 * time.Millisecond)
		time.AfterFunc(100*time.Millisecond, func() { w.Cut("alice") }) // first refused, then unanswered
		w.answers("bob", core.DefaultTTL+200*time.Millisecond)
	})
}

func TestACallThatALeaderMayHaveTakenIsNotRepeated(t *testing.T) {
	byBoth(t, func(t *testing.T, w *world, _, bob *member) {
		w.Pause("alice")
		if _, err := w.call("0s"); !errors.Is(err, route.ErrReplaced) {
			t.Errorf("a call to a paused leader: %v", err)
		}
		w.answers("bob", 20*time.Millisecond)
		w.Resume("alice") // the call arrives
		time.AfterFunc(500*time.Millisecond, bob.kill)
		if _, err := w.call("1s"); err == nil || errors.Is(err, context.DeadlineExceeded) || w.handled.Load() != 3 {
			t.Errorf("handled %d calls, want 3; that to a leader that dies: %v", w.handled.Load(), err)
		}
	})
}

func TestAHandOverWaitsForCallsUnderWay(t *testing.T) {
	for asked, want := range map[time.Duration]string{500 * time.Millisecond: "alice", time.Hour: "asked to hand over to bob: transfer"} {
		byBoth(t, func(t *testing.T, w *world, _, bob *member) {
			time.Sleep(time.Second)
			began, answer := time.Now(), make(chan string)
			go func() { got, _ := w.call(asked.String()); answer <- got }()
			w.Transfer(scope, bob.Client)
			if took, least, got := time.Since(began), min(asked, time.Second), <-answer; got != want || took < least || took > least+100*time.Millisecond {
				t.Errorf("handed over after %v beside a call of %v, which says %q", took, asked, got)
			}
		})
	}
}

func TestALeaderSetsHowLongAHandOverWaitsForCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, false)
		w.linger = 5 * time.Second
		w.AwaitLeader(scope, w.join("alice").Client)
		bob := w.join("bob")
		time.AfterFunc(time.Second, func() { w.Transfer(scope, bob.Client) })
		if got, err := w.call("4s"); got != "alice" {
			t.Errorf("got %q, %v", got, err)
		}
		w.AwaitLeader(scope, bob.Client)
		time.Sleep(time.Second)
	})
}

// The call waits at the gate of a leader that is asked to hand over before it has begun to serve.
func TestACallOutlastsALeaderThatNeverServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, false)
		alice := w.Member(client.Options{MemberID: "alice", Address: "alice:80"})
		server := &http.Server{Handler: http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
			time.Sleep(300 * time.Millisecond) // the way there
			new(route.Gate).Handler(nil).ServeHTTP(out, r)
		})}
		defer func() { _ = server.Close() }()
		l := w.Listen("alice:80")
		go func() { _ = server.Serve(l) }()
		go func() {
			_ = alice.Run(t.Context(), []client.Scope{{ID: scope}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
		}()
		w.AwaitLeader(scope, alice)
		bob := w.join("bob")
		time.AfterFunc(100*time.Millisecond, func() { w.Transfer(scope, bob.Client) })
		w.answers("bob", 2*time.Second)
	})
}

func TestACallEndsWhoseLeaderHandedOverAndVanished(t *testing.T) {
	byBoth(t, func(t *testing.T, w *world, _, bob *member) {
		w.Cut("watcher")
		w.Transfer(scope, bob.Client)
		w.Cut("alice")
		time.AfterFunc(time.Millisecond, func() { w.Heal("watcher") })
		time.AfterFunc(5*time.Second, func() { w.Heal("alice") }) // or a failure would be a hang
		if _, err := w.call("0s"); !errors.Is(err, route.ErrReplaced) {
			t.Error(err)
		}
	})
}

func TestASlowCallerHoldsUpNoHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, false)
		w.AwaitLeader(scope, w.join("alice").Client)
		conn, _ := w.Dial(t.Context(), "caller", "alice:80")
		fmt.Fprintf(conn, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n%s: %s\r\n%s: 1\r\n\r\nx", route.ScopeHeader, scope, route.FenceHeader)
		began := time.Now()
		if w.Transfer(scope, w.join("bob").Client); time.Since(began) > 3*time.Second || w.handled.Load() != 1 {
			t.Errorf("handed over after %v, and %d calls", time.Since(began), w.handled.Load())
		}
	})
}

func TestACallEndsWithTheLeaseAlsoWhileItsLeaderFinishes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, false)
		alice := w.join("alice")
		w.AwaitLeader(scope, alice.Client)
		bob := w.join("bob")
		err := alice.gate.Do(t.Context(), scope, 0, func(ctx context.Context) error {
			w.Cut("alice")
			time.AfterFunc(1300*time.Millisecond, func() { alice.Close() })
			w.AwaitLeader(scope, bob.Client)
			return ctx.Err()
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("beside the successor: %v", err)
		}
	})
}

func TestCallsWaitUntilTheLeaderServes(t *testing.T) {
	byBoth(t, func(_ *testing.T, w *world, _, _ *member) {
		w.load = 2500 * time.Millisecond
		w.Transfer(scope, w.join("carol").Client)
		w.answers("carol", w.load+20*time.Millisecond)
	})
}

// The table follows one of the nodes, which says nothing when its machine vanishes.
func TestATableLeavesANodeThatVanished(t *testing.T) {
	byBoth(t, func(_ *testing.T, w *world, alice, bob *member) {
		for _, node := range []string{"node-1", "node-2", "node-3"} {
			w.Cut(node)
			time.Sleep(3 * time.Second)
			for _, m := range []*member{bob, alice} {
				w.Transfer(scope, m.Client)
				w.answers(m.MemberID(), 50*time.Millisecond)
			}
			w.Heal(node)
			time.Sleep(5 * time.Second)
		}
	})
}

func TestStreamsAndRefusalsOfGRPC(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, said := newWorld(t, true), &wrapperspb.StringValue{}
		alice, bob := w.join("alice"), w.join("bob")
		var before grpc.ClientStream
		for _, m := range []*member{alice, bob} {
			began := time.Now()
			if w.Transfer(scope, m.Client); before != nil && (before.RecvMsg(said) == nil || time.Since(began) > 2*time.Second) {
				t.Errorf("a silent stream has not ended with its leader, or only after %v", time.Since(began))
			}
			time.Sleep(2 * time.Second)
			s, err := w.conn.NewStream(t.Context(), &w.service("").Streams[0], "/test/Stream")
			if before = s; err != nil || s.RecvMsg(said) != nil || said.Value != m.MemberID() {
				t.Fatalf("a stream to %s says %q: %v", m.MemberID(), said.Value, err)
			}
		}
		if _, err := w.call("pass a refusal on"); err == nil || w.handled.Load() != 3 {
			t.Errorf("handled %d calls, want 3: %v", w.handled.Load(), err)
		}
		direct, _ := grpc.NewClient("passthrough:///bob:80", w.DialOption("caller"), grpc.WithTransportCredentials(insecure.NewCredentials()))
		defer direct.Close()
		for method, want := range map[string]string{"/test/Call": "misrouted", "/open/Call": ""} {
			if err := direct.Invoke(t.Context(), method, said, said); client.Reason(err) != want {
				t.Errorf("%s without a route: %v", method, err)
			}
		}
	})
}

func TestErrorsSayWhatToDo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, false)
		says := func(want string) func(any, error) {
			return func(_ any, err error) {
				t.Helper()
				if !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("%v, want %q", err, want)
				}
			}
		}
		c := w.Member(client.Options{MemberID: "shy"})
		one := route.Follow(t.Context(), c, scope)
		says("nobody leads it")(w.call("0s"))
		says("is declared")(one.Leader(t.Context(), scope))
		says("follow a pattern that matches")(one.Leader(t.Context(), "reports"))
		says("must be the whole last segment")(route.Follow(t.Context(), c, "bill*").Leader(t.Context(), scope))
		go func() {
			_ = c.Run(t.Context(), []client.Scope{{ID: scope}, {ID: "billings/eu"}}, new(route.Gate).Serve)
		}()
		says("has published no address")(w.call("0s"))
		says("<nil>")(one.Leader(t.Context(), scope))
		late := route.Follow(t.Context(), c, "billing/*")
		time.Sleep(time.Second)
		for _, table := range []*route.Table{w.table, late} { // by events, and by a snapshot
			if all, at := table.Leaders(); len(all) != 1 || all[scope].LeaderID != "shy" || at.Revision == 0 {
				t.Errorf("at %v: %v", at, all)
			}
		}
		c.Close()
		synctest.Wait()
		says("the client is closed")(one.Leader(t.Context(), scope))
	})
}

func FuzzGate(f *testing.F) {
	for _, fence := range []string{"7", "6", "8", "0", "", "-7", "18446744073709551623"} {
		f.Add(scope, fence)
	}
	f.Add("", "7")
	f.Fuzz(func(t *testing.T, named, fence string) {
		synctest.Test(t, func(t *testing.T) {
			var gate route.Gate
			go func() { _ = gate.Serve(t.Context(), client.Token{Scope: scope, Fence: 7}) }()
			r, answer := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
			r.Header.Set(route.ScopeHeader, named)
			r.Header.Set(route.FenceHeader, fence)
			gate.Handler(http.NotFoundHandler()).ServeHTTP(answer, r)
			if meant := named == scope && strings.TrimLeft(fence, "0") == "7"; meant == (answer.Code == http.StatusMisdirectedRequest) {
				t.Errorf("answered %d", answer.Code)
			}
		})
	})
}
