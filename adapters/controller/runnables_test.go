package controller_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/webhook"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/controller"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// marks is a set of things that have happened.
type marks struct {
	mu  sync.Mutex
	set map[string]bool
}

func (m *marks) add(what string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.set[what] = true
}

func (m *marks) String() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Join(slices.Sorted(maps.Keys(m.set)), ", ")
}

func (m *marks) runnable(what string) manager.RunnableFunc {
	return func(ctx context.Context) error {
		m.add(what)
		<-ctx.Done()
		return nil
	}
}

type unelected struct{ manager.RunnableFunc }

func (unelected) NeedLeaderElection() bool { return false }

type webhooks struct {
	webhook.Server
	start manager.RunnableFunc
}

func (s webhooks) Start(ctx context.Context) error { return s.start(ctx) }

func TestRunnablesStartWhereTheyBelong(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, _ string) {
		started := &marks{set: map[string]bool{}}
		w.setup = func(r *replica, _ *builder.Builder) {
			must(t, r.Add(started.runnable(r.name+" leader")))
			must(t, r.Add(unelected{started.runnable(r.name + " unelected")}))
			must(t, r.Add(webhooks{start: started.runnable(r.name + " webhooks")}))
			must(t, ctrl.NewControllerManagedBy(r.Manager).For(&corev1.Secret{}).Complete(reconcile.Func(func(context.Context, ctrl.Request) (ctrl.Result, error) {
				started.add(r.name + " unwrapped")
				return ctrl.Result{}, nil
			})))
		}
		w.api.put("Secret", "n/x", "1")
		a, b := w.pair(w.leaderScope())
		const first = "a leader, a unelected, a unwrapped, a webhooks, "
		if pass(time.Minute); started.String() != first+"b unelected, b webhooks" {
			t.Errorf("started: %v", started)
		}
		w.Cut("a")
		if pass(time.Minute); started.String() != first+"b leader, b unelected, b unwrapped, b webhooks" || a.running() || !b.running() {
			t.Fatalf("after the failover, started: %v; running: %t and %t", started, a.running(), b.running())
		}
		if wantError(t, a.err, "leader election lost"); !errors.Is(a.err, client.ErrLeaseLapsed) {
			t.Errorf("%v does not give the cause", a.err)
		}
	})
}

func TestAHandoverWaitsForALeaderRunnableAndEndsTheProcess(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, _ string) {
		events := make(chan string, 4)
		w.setup = func(r *replica, _ *builder.Builder) {
			must(t, r.Add(manager.RunnableFunc(func(ctx context.Context) error {
				events <- r.name + " starts"
				<-ctx.Done()
				pass(5 * time.Second)
				events <- r.name + " stops"
				return ctx.Err()
			})))
		}
		a, b := w.pair(w.leaderScope())
		w.askToTransfer(w.leaderScope(), b)
		if got := []string{<-events, <-events, <-events}; !slices.Equal(got, []string{"a starts", "a stops", "b starts"}) {
			t.Errorf("the order is %q", got)
		}
		<-a.ended
		wantError(t, a.err, "leader election lost")
	})
}

func TestRebalancingDoesNotEndTheLeader(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, nameShards.withShards(2))
		a := w.start("a")
		<-a.Elected()
		w.Transfer("shard/test/0000", w.start("b").client)
		w.Transfer("shard/test/0000", a.client) // a transfer pins a shard, so only the leader's scope could even out the load
		w.Transfer("shard/test/0001", w.start("c").client)
		w.Transfer("shard/test/0001", a.client)
		if pass(5 * time.Minute); !a.running() {
			t.Errorf("the leader has ended with %v", a.err)
		}
	})
}

func TestElectedHoldsTheScopeUntilTheProcessEnds(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, _ string) {
		a, b := w.pair(w.leaderScope())
		<-a.Elected()
		select {
		case <-b.Elected():
			t.Fatal("the standby counts as elected")
		case <-time.After(time.Minute):
		}
		w.askToTransfer(w.leaderScope(), b)
		<-a.ended
		ended := time.Now()
		if <-b.Elected(); time.Since(ended) < 10*time.Second {
			t.Errorf("the process had only %v to exit", time.Since(ended))
		}
		wantError(t, a.err, "leader election lost")
	})
}

func TestAFailedRunnableReleasesTheScopes(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, scope string) {
		w.api.put("ConfigMap", "n/x", "1")
		a, b := w.pair(scope)
		must(t, a.Add(unelected{func(context.Context) error { return errors.New("broken") }}))
		w.firstCall(b, "n/x")
		<-a.ended
		wantError(t, a.err, "broken")
	})
}

func TestAControllerCanBeWrappedAfterTheStart(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, scope string) {
		reconciled := &marks{set: map[string]bool{}}
		w.api.put("Secret", "n/x", "1")
		w.configure = func(o *ctrl.Options) { o.Controller.EnableWarmup = new(false) } // see world.start
		a, b := w.pair(scope)
		for _, r := range []*replica{a, b} {
			must(t, controller.Complete(r.Manager, ctrl.NewControllerManagedBy(r.Manager).For(&corev1.Secret{}), reconcile.Func(func(context.Context, ctrl.Request) (ctrl.Result, error) {
				reconciled.add(r.name)
				return ctrl.Result{}, nil
			})))
		}
		if pass(time.Minute); reconciled.String() != "a" {
			t.Errorf("reconciled by %q", reconciled)
		}
		w.Transfer(scope, b.client)
		if pass(time.Minute); reconciled.String() != "a, b" || a.running() == (w.shards == 0) {
			t.Errorf("after the handover, reconciled by %q; the predecessor runs: %t", reconciled, a.running())
		}
	})
}

func TestCompleteKeepsAControllerAtItsOwnerWhateverItsOptions(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, scope string) {
		w.configure = func(o *ctrl.Options) { o.Controller.NeedLeaderElection = new(false) }
		a, b := w.pair(scope)
		w.api.put("ConfigMap", "n/x", "1")
		w.firstCall(a, "n/x")
		if pass(time.Minute); len(w.callsOf(b, "n/x")) > 0 {
			t.Error("both replicas reconcile")
		}
	})
}

func TestWithoutAnElectionAControllerNeedsNoNodes(t *testing.T) {
	inModes(t, []mode{{"single", "", false, 0}, {"shards", "", false, 8}}, func(t *testing.T, w *world, _ string) {
		w.api.put("ConfigMap", "n/x", "1")
		eachNode(w.Cut)
		w.firstCall(w.start("a"), "n/x")
		w.plain = true // as in a suite with envtest
		w.firstCall(w.start("b"), "n/x")
	})
}

func TestBadOptionsAreRefused(t *testing.T) {
	for want, o := range map[string]controller.Options{
		"without a slash": {Name: "a/b"},
		"Name: ":          {Name: "a b"},
		"Shards is -1":    {Name: "a", Shards: -1},
		"at most 10000":   {Shards: 10001},
	} {
		_, err := controller.NewManager((&link{}).config(), managerOptions(), o)
		wantError(t, err, want)
	}
	virtual.Test(t, func(t *testing.T) {
		c := newWorld(t, withLease).Member(client.Options{MemberID: "a"})
		for want, lease := range map[string][2]string{
			"LeaderElectionID must be configured": {"n", ""},
			"specify LeaderElectionNamespace":     {"", "test"},
			`after the lock "n/a b"`:              {"n", "a b"},
		} {
			options := managerOptions()
			options.LeaderElection, options.LeaderElectionNamespace, options.LeaderElectionID = true, lease[0], lease[1]
			_, err := controller.NewManager((&link{}).config(), options, controller.Options{Client: c})
			wantError(t, err, want)
		}
	})
}
