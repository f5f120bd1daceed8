package direct_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

type work = func(context.Context, client.Token) error

// mesh starts members in direct mode or on a cluster, and has a client that may operate.
type mesh struct {
	*testing.T
	member   func(client.Options) *client.Client
	operator controlpb.LeadershipRegistryServiceClient
}

func inBothModes(t *testing.T, name string, test func(mesh)) {
	t.Run(name+" in direct mode", func(t *testing.T) {
		withDatabase(t, func(d *database) {
			member := func(o client.Options) *client.Client { c, _ := d.open(o); return c }
			test(mesh{d.T, member, controlpb.NewLeadershipRegistryServiceClient(member(client.Options{}))})
		})
	})
	t.Run(name+" on a cluster", func(t *testing.T) {
		virtual.Test(t, func(t *testing.T) {
			cluster := leadershiptest.Start(t, leadershiptest.Options{})
			test(mesh{t, cluster.Member, cluster.Registry()})
		})
	})
}

// slowHandover returns the severity of the trouble that names evict, or "".
func (m mesh) slowHandover(c *client.Client) health.Severity {
	status, err := controlpb.NewLeadershipMeshServiceClient(c).ReadStatus(m.Context(), &controlpb.ReadStatusRequest{})
	if err != nil {
		m.Fatal(err)
	}
	for _, t := range (health.Advisor{}).Judge([]health.View{{Name: "n", Status: status}}, time.Now()).Troubles {
		if t.Code == health.HandoverSlow && strings.Contains(t.Todo, "evict --scope work") {
			return t.Severity
		}
	}
	return ""
}

func (m mesh) transfer() {
	if _, err := m.operator.Transfer(m.Context(), &controlpb.TransferRequest{Scope: "work"}); err != nil {
		m.Fatal(err)
	}
}

// calls are the ways to work on the scope "work".
var calls = map[string]func(context.Context, *client.Client, work){
	"a service": func(ctx context.Context, c *client.Client, f work) { _ = c.Run(ctx, []client.Scope{{ID: "work"}}, f) },
	"a lock":    func(ctx context.Context, c *client.Client, f work) { _ = c.Lock(ctx, client.Scope{ID: "work"}, f) },
	"a job": func(ctx context.Context, c *client.Client, f work) {
		_, _ = c.Once(ctx, client.Scope{ID: "work"}, fmt.Sprintf("%p", c), f)
	},
}

// contend starts a holder whose work ignores its context, and then a waiter.
func (m mesh) contend(o client.Options, hold func(*client.Client, work), wait func(context.Context, *client.Client, work)) (waiter *client.Client, followed *atomic.Bool, finish func()) {
	o.MemberID, o.TTL = "holder", 20*time.Second
	holder, waiter := m.member(o), m.member(client.Options{MemberID: "waiter", TTL: o.TTL})
	inside, followed := new(atomic.Bool), new(atomic.Bool)
	working, finish := context.WithCancel(m.Context())
	go hold(holder, func(context.Context, client.Token) error { inside.Store(true); <-working.Done(); return nil })
	poll.Until(m, "the holder's work", inside.Load)
	go wait(m.Context(), waiter, func(ctx context.Context, _ client.Token) error { followed.Store(true); <-ctx.Done(); return nil })
	<-time.After(2 * time.Second)
	return waiter, followed, finish
}

func TestASuccessorWaitsForWorkThatIsSlowToStop(t *testing.T) {
	for kind, call := range calls {
		for _, cause := range []string{"a transfer", "a cancelled transfer", "a local stop"} {
			inBothModes(t, kind+" after "+cause, func(m mesh) {
				var stuck atomic.Int32
				ctx, stop := context.WithCancel(m.Context())
				defer stop()
				waiter, followed, finish := m.contend(client.Options{OnStuck: func(client.Token) { stuck.Add(1) }},
					func(c *client.Client, f work) { call(ctx, c, f) }, call)
				want := func(after time.Duration, severity health.Severity, calls int32) {
					m.Helper()
					<-time.After(after)
					if got := m.slowHandover(waiter); got != severity || stuck.Load() != calls || followed.Load() {
						m.Fatalf("the trouble is %q after %d calls of OnStuck, want %q and %d; the successor works: %t", got, stuck.Load(), severity, calls, followed.Load())
					}
				}
				if cause == "a local stop" {
					stop()
				} else {
					m.transfer()
				}
				want(5*time.Second, "", 0)
				want(40*time.Second, health.Warning, 1)
				if cause == "a cancelled transfer" {
					if _, err := m.operator.CancelTransfer(m.Context(), &controlpb.CancelTransferRequest{Scope: "work"}); err != nil {
						m.Fatal(err)
					}
					want(15*time.Second, health.Warning, 1)
				}
				want(5*time.Minute, map[bool]health.Severity{true: health.Critical, false: health.Warning}[kind == "a service"], 1)
				stop()
				finish()
				poll.Until(m, "the successor", followed.Load)
				if got := m.slowHandover(waiter); got != "" {
					m.Errorf("the trouble is still %q", got)
				}
			})
		}
	}
}

func TestALimitThatTheUserHasSetReleasesStuckWork(t *testing.T) {
	const limit = time.Minute
	run := calls["a service"]
	for name, c := range map[string]struct {
		options client.Options
		after   time.Duration
		hold    func(context.Context, *client.Client, work)
	}{
		"Grace": {client.Options{Grace: limit}, limit, run},
		"Progress": {after: limit + 30*time.Second, hold: func(ctx context.Context, c *client.Client, f work) {
			run(ctx, c, func(ctx context.Context, t client.Token) error { _ = client.Progress(ctx, limit); return f(ctx, t) })
		}},
		"MaxRunTime": {after: limit + 30*time.Second, hold: func(ctx context.Context, c *client.Client, f work) {
			_, _ = c.RunJob(ctx, client.Job{Scope: client.Scope{ID: "work"}, Key: "k", MaxRunTime: limit}, f)
		}},
	} {
		inBothModes(t, name, func(m mesh) {
			var stuck atomic.Int32
			c.options.OnStuck = func(client.Token) { stuck.Add(1) }
			_, followed, _ := m.contend(c.options, func(holder *client.Client, f work) { c.hold(m.Context(), holder, f) }, run)
			m.transfer() // the context ends for another cause first
			<-time.After(c.after - 5*time.Second)
			early := followed.Load()
			if <-time.After(10 * time.Second); early || !followed.Load() || stuck.Load() != 1 {
				m.Errorf("the successor began early: %t, and in time: %t; OnStuck was called %d times", early, followed.Load(), stuck.Load())
			}
		})
	}
}

func TestAShardIsKeptForSlowWorkUnlessItsUserHasSetALimit(t *testing.T) {
	const limit = time.Minute
	for name, c := range map[string]struct {
		options client.Options
		slow    string
		release time.Duration // 0: none
	}{
		"a call":              {slow: "call"},
		"Lost":                {slow: "Lost"},
		"Gained":              {slow: "Gained"},
		"a call beyond Grace": {client.Options{Grace: limit}, "call", limit},
		"OpenTimeout":         {client.Options{OpenTimeout: limit}, "Gained", limit + 30*time.Second},
	} {
		inBothModes(t, name, func(m mesh) {
			c.options.MemberID, c.options.TTL = "worker", 20*time.Second
			worker := m.member(c.options)
			set, err := shards.Open(m.Context(), worker, "orders", 1)
			if err != nil {
				m.Fatal(err)
			}
			ctx, stop := context.WithCancel(m.Context())
			defer stop()
			began := make(chan struct{})
			hangIn := func(stage string) {
				if stage == c.slow {
					stop()
					close(began)
					<-m.Context().Done()
				}
			}
			go func() {
				_ = set.Run(ctx, shards.Callbacks{
					Gained: func(context.Context, int, client.Token) error { hangIn("Gained"); return nil },
					Lost:   func(context.Context, int, client.Token) { hangIn("Lost") },
				})
			}()
			go func() {
				for ctx.Err() == nil {
					<-time.After(time.Second)
					_ = set.Do(ctx, "key", func(context.Context) error { hangIn("call"); stop(); return nil })
				}
			}()
			<-began
			<-time.After(cmp.Or(c.release, 3*time.Minute) - time.Second)
			_, before := worker.Holds(set.Scope(0))
			<-time.After(2 * time.Second)
			if _, after := worker.Holds(set.Scope(0)); !before || after != (c.release == 0) {
				m.Errorf("the shard is held a second before the limit: %t, and a second after it: %t", before, after)
			}
		})
	}
}

func TestRebalancingInterruptsNoLock(t *testing.T) {
	inBothModes(t, "three locks", func(m mesh) {
		member := func(id string) *client.Client { return m.member(client.Options{MemberID: id, TTL: 20 * time.Second}) }
		first, holder, waiter := member("first"), member("holder"), member("waiter")
		var interrupted atomic.Bool
		hold := func(c *client.Client, s client.Scope, d time.Duration) {
			_ = c.Lock(m.Context(), s, func(ctx context.Context, _ client.Token) error {
				select {
				case <-ctx.Done():
					interrupted.Store(true)
				case <-time.After(d):
				}
				return nil
			})
		}
		go hold(first, client.Scope{ID: "a"}, 5*time.Second) // so that the holder gets this one as a candidate
		<-time.After(2 * time.Second)
		for _, id := range []string{"a", "b", "c"} {
			go hold(holder, client.Scope{ID: id}, 2*time.Minute)
		}
		<-time.After(10 * time.Second)
		for _, id := range []string{"a", "b"} {
			go hold(waiter, client.Scope{ID: id, Priority: 9}, 0)
		}
		if <-time.After(time.Minute); interrupted.Load() || len(holder.Held()) != 3 {
			m.Errorf("the holder has %v, and was interrupted: %t", holder.Held(), interrupted.Load())
		}
	})
}
