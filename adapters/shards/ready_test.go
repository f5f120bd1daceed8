package shards_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// rollout starts workers of the set orders, and probes them.
type rollout struct {
	t       *testing.T
	member  func(client.Options) *client.Client
	cluster *leadershiptest.Cluster // nil in direct mode
	count   int
}

func inBothModes(t *testing.T, count int, f func(r *rollout)) {
	virtual.Run(t, "cluster", func(t *testing.T) { f(onCluster(t, count)) })
	virtual.Run(t, "direct", func(t *testing.T) { f(&rollout{t: t, member: leadershiptest.NewMemory(t).Member, count: count}) })
}

func onCluster(t *testing.T, count int) *rollout {
	c := leadershiptest.Start(t, leadershiptest.Options{})
	return &rollout{t: t, member: c.Member, cluster: c, count: count}
}

type loader = func(context.Context) error

func loads(context.Context) error { return nil }
func fails(context.Context) error { return errors.New("broken") }

// hangs returns no error, which must not count as a success.
func hangs(ctx context.Context) error { <-ctx.Done(); return nil }

func hangsAndFails(ctx context.Context) error { return errors.Join(hangs(ctx), fails(ctx)) }

// release says what a worker's callbacks do. Either may be nil.
type release struct {
	gained, prepare loader
	openTimeout     time.Duration
}

type probed struct {
	t      *testing.T
	client *client.Client
	set    *shards.Set
	on     shards.Callbacks
	stop   context.CancelFunc
	calls  atomic.Int32 // of the callbacks
}

func (r *rollout) open(name string, v release) *probed {
	p := &probed{t: r.t}
	o := client.Options{MemberID: name, Process: name, Address: name + ":80", OpenTimeout: v.openTimeout}
	if v.prepare != nil {
		o.Prepare = func(ctx context.Context, _ client.Token) error { p.calls.Add(1); return v.prepare(ctx) }
	}
	if v.gained != nil {
		p.on.Gained = func(ctx context.Context, _ int, _ client.Token) error { p.calls.Add(1); return v.gained(ctx) }
	}
	p.client = r.member(o)
	var err error
	if p.set, err = shards.Open(r.t.Context(), p.client, "orders", r.count); err != nil {
		r.t.Fatal(err)
	}
	return p
}

func (p *probed) run() *probed {
	ctx, stop := context.WithCancel(p.t.Context())
	p.stop = stop
	go func() { _ = p.set.RunAndDrain(ctx, 20*time.Second, p.on) }()
	return p
}

func (r *rollout) start(name string, v release) *probed { return r.open(name, v).run() }

// old starts a healthy worker, and lets it take all shards.
func (r *rollout) old() *probed {
	defer time.Sleep(15 * time.Second)
	return r.start("old", release{})
}

func (p *probed) probe() string {
	answer := httptest.NewRecorder()
	p.set.ReadyHandler().ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/readyz", nil))
	return fmt.Sprint(answer.Code, " ", answer.Body)
}

func (p *probed) becomes(want string) {
	p.t.Helper()
	poll.Until(p.t, "the answer "+want, func() bool { return strings.Contains(p.probe(), want) })
}

// stays wants the same answer for a while.
func (p *probed) stays(want string, d time.Duration) {
	p.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if got := p.probe(); !strings.Contains(got, want) {
			p.t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func (p *probed) awaitCall() {
	p.t.Helper()
	poll.Until(p.t, "a callback", func() bool { return p.calls.Load() > 0 })
}

const (
	ready    = "200 ready"
	notReady = "503 no shard of orders has opened"
)

func TestABrokenReleaseIsNeverReadyAfterItsFirstLoad(t *testing.T) {
	for name, c := range map[string]struct {
		release
		why string
	}{
		"Gained fails":      {release{gained: fails}, "Gained failed"},
		"Gained hangs":      {release{gained: hangs}, "still running"},
		"Gained times out":  {release{gained: hangs, openTimeout: time.Second}, "Gained failed or timed out"},
		"Prepare fails":     {release{prepare: fails}, "Prepare failed"},
		"Prepare times out": {release{prepare: hangsAndFails}, "Prepare failed or timed out"},
	} {
		t.Run(name, func(t *testing.T) {
			inBothModes(t, 8, func(r *rollout) {
				r.old()
				p := r.start("new", c.release)
				p.awaitCall()
				p.stays(notReady, 40*time.Second)
				p.stays(c.why, time.Second)
			})
		})
	}
}

func TestAWorkerIsReadyForGoodOnceAShardHasOpened(t *testing.T) {
	inBothModes(t, 8, func(r *rollout) {
		r.old()
		var calls atomic.Int32
		p := r.start("new", release{gained: func(ctx context.Context) error {
			if calls.Add(1) == 3 { // the first step has failed
				return nil
			}
			return fails(ctx)
		}})
		p.becomes("Gained failed")
		p.becomes(ready)
		p.stays(ready, 20*time.Second)
		p.stop()
		p.stays(ready, 5*time.Second)
	})
}

func TestASuccessfulPrepareOpensNoShard(t *testing.T) {
	inBothModes(t, 8, func(r *rollout) {
		r.old()
		p := r.start("new", release{prepare: loads, gained: hangs})
		time.Sleep(10 * time.Second)
		p.stays("still running", 10*time.Second)
	})
}

func TestASpareWorkerIsReadyWhileItCampaigns(t *testing.T) {
	inBothModes(t, 1, func(r *rollout) {
		r.old()
		p := r.open("spare", release{gained: fails, prepare: fails})
		p.stays("not campaigning", time.Second)
		p.run().becomes(ready)
		p.stays(ready, 20*time.Second)
		p.stop()
		p.becomes("not campaigning")
	})
}

// The worker gets no shard of orders, as happens when all its tries go to another set.
func TestAnotherSetCountsUntilItOpensAShardOrStops(t *testing.T) {
	users := func(r *rollout, p *probed) *probed {
		set, err := shards.Open(r.t.Context(), p.client, "users", 8)
		if err != nil {
			r.t.Fatal(err)
		}
		return (&probed{t: r.t, client: p.client, set: set, on: p.on}).run()
	}
	for name, c := range map[string]struct {
		release
		want string
	}{
		"Prepare fails": {release{prepare: fails}, notReady + ": Prepare failed or timed out for shard/users/"},
		"Gained hangs":  {release{gained: hangs}, notReady + ": Gained or Prepare is still running"},
		"Gained works":  {release{gained: loads}, ready},
	} {
		t.Run(name, func(t *testing.T) {
			inBothModes(t, 1, func(r *rollout) {
				old := r.old()
				r.cordon(old) // so that only shards of users move
				users(r, old)
				time.Sleep(15 * time.Second)
				p := r.start("new", c.release)
				other := users(r, p)
				p.awaitCall()
				p.becomes(c.want)
				p.stays(c.want, 5*time.Second)
				other.stop()
				p.becomes(ready)
			})
		})
	}
}

// An operator gives the spare worker a shard, and then cancels its load with a cordon of the shard.
func TestACancelledLoadDoesNotCount(t *testing.T) {
	for name, gained := range map[string]loader{"nil": hangs, "an error": hangsAndFails} {
		t.Run("Gained returns "+name, func(t *testing.T) {
			inBothModes(t, 1, func(r *rollout) {
				old := r.old()
				registry, _ := r.operator(old)
				p := r.start("new", release{gained: gained})
				p.becomes(ready)
				if _, err := registry.Transfer(r.t.Context(),
					&controlpb.TransferRequest{RequestId: "1", Scope: p.set.Scope(0), ToMember: "new"}); err != nil {
					r.t.Fatal(err)
				}
				p.becomes("still running")
				r.cordon(old)
				p.becomes(ready)
				p.stays(ready, 5*time.Second)
				p.stop()
				p.becomes("not campaigning") // so no shard has counted as open
			})
		})
	}
}

func (r *rollout) cordon(p *probed) {
	_, cordons := r.operator(p)
	if _, err := cordons.CordonScopes(r.t.Context(), &controlpb.CordonScopesRequest{RequestId: "cordon", Scopes: []string{p.set.Scope(0)}}); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rollout) operator(p *probed) (controlpb.LeadershipRegistryServiceClient, controlpb.LeadershipScopeCordonServiceClient) {
	if r.cluster == nil { // in direct mode, every client may operate
		return controlpb.NewLeadershipRegistryServiceClient(p.client), controlpb.NewLeadershipScopeCordonServiceClient(p.client)
	}
	return r.cluster.Registry(), r.cluster.ScopeCordons()
}

// The outage cancels Gained. It makes Prepare fail, which reads from an owner that has lost its lease.
func TestAnOutageDoesNotCountAgainstAWorker(t *testing.T) {
	for _, callback := range []string{"Gained", "Prepare"} {
		virtual.Run(t, callback, func(t *testing.T) {
			r := onCluster(t, 8)
			r.old()
			v := release{gained: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }}
			if callback == "Prepare" {
				v = release{prepare: func(ctx context.Context) error { return errors.Join(replicaSleep(ctx, 10*time.Second), fails(ctx)) }}
			}
			p := r.start("new", v)
			p.becomes("still running")
			r.cluster.Cut("new")
			p.becomes(ready)
			p.stays(ready, 20*time.Second)
		})
	}
}

func TestAWorkerThatStartsInAnOutageIsReadyAfterIt(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		r := onCluster(t, 1)
		r.old()
		p := r.open("new", release{})
		r.cluster.Cut("new")
		p.run().stays("not campaigning", 10*time.Second)
		r.cluster.Heal("new")
		p.becomes(ready)
	})
}
