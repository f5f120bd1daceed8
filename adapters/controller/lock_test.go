package controller_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func (w *world) holder() string { return *w.api.lease("n/test").HolderIdentity }

// The lock campaigns inside Update. If the elector limited that call or repeated it, a standby would not be a candidate at every
// moment, and a takeover would wait for RetryPeriod.
func TestTheElectorLetsAStandbyWaitInUpdate(t *testing.T) {
	inModes(t, []mode{withLease}, func(t *testing.T, w *world, scope string) {
		w.api.put("ConfigMap", "n/x", "1")
		a, b := w.pair(scope)
		before := b.leaseCalls.Load()
		if pass(5 * time.Minute); b.leaseCalls.Load() != before {
			t.Errorf("the standby has made %d calls for the Lease", b.leaseCalls.Load()-before)
		}
		stopped := time.Now()
		a.stop()
		if w.firstCall(b, "n/x"); time.Since(stopped) > 100*time.Millisecond {
			t.Errorf("the takeover took %v", time.Since(stopped))
		}
		pass(time.Minute)
		lease, fence := w.api.lease("n/test"), w.AwaitLeader(scope, b.client).Fence
		if suffix := fmt.Sprintf("@%s:%s:%d", scope, b.client.Cluster(), fence); b.client.Cluster() == "" || !strings.HasSuffix(w.holder(), suffix) ||
			*lease.LeaseTransitions != 1 || lease.AcquireTime.Time.Before(stopped) || time.Since(lease.RenewTime.Time) > 3*time.Second {
			t.Errorf("the Lease is %v", &lease)
		}
	})
}

func TestStartReturnsBeforeALostLeaseEnds(t *testing.T) {
	for _, state := range []string{"leading", "handing over", "shutting down"} {
		t.Run(state, func(t *testing.T) {
			inModes(t, allModes, func(t *testing.T, w *world, _ string) {
				work := make(chan context.Context, 2)
				w.setup = func(r *replica, _ *builder.Builder) {
					must(t, r.Add(manager.RunnableFunc(func(ctx context.Context) error { work <- ctx; <-t.Context().Done(); return nil })))
				}
				a, b := w.pair(w.leaderScope())
				ctx := <-work
				switch state {
				case "handing over":
					w.askToTransfer(w.leaderScope(), b)
				case "shutting down":
					a.stop()
				}
				if pass(10 * time.Second); len(work) > 0 || !a.running() {
					t.Fatal("the successor has not waited for the runnable")
				}
				w.Cut("a")
				if <-a.ended; client.Leading(ctx) != nil || ctx.Err() == nil || !errors.Is(a.err, client.ErrLeaseLapsed) {
					t.Errorf("Start returned %v; the lease then: %v; the context: %v", a.err, client.Leading(ctx), ctx.Err())
				}
				<-work
			})
		})
	}
}

func TestALeadersProcessEndsWithItsTerm(t *testing.T) {
	for name, end := range map[string]func(*world, *replica){
		"a transfer": func(w *world, b *replica) { w.askToTransfer(w.leaderScope(), b) },
		"an eviction": func(w *world, _ *replica) {
			_, err := w.Registry().Transfer(w.t.Context(), &controlpb.TransferRequest{RequestId: "1", Scope: w.leaderScope(), Within: durationpb.New(0)})
			must(w.t, err)
		},
		"an outage of the nodes": func(w *world, _ *replica) {
			eachNode(w.Cut)
			pass(time.Minute)
			eachNode(w.Heal)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inModes(t, allModes, func(t *testing.T, w *world, scope string) {
				w.api.put("ConfigMap", "n/x", "1")
				a, b := w.pair(scope)
				end(w, b)
				w.firstCall(b, "n/x")
				<-a.ended
				wantError(t, a.err, "leader election lost: "+w.leaderScope())
			})
		})
	}
}

func TestAReplicaThatStartsWithoutNodesWaitsForThem(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, _ string) {
		w.api.put("ConfigMap", "n/x", "1")
		w.Cut("a")
		a := w.start("a")
		if pass(2 * time.Minute); !a.running() || len(w.allCalls()) > 0 {
			t.Fatalf("the replica has ended with %v, or has reconciled", a.err)
		}
		w.Heal("a")
		w.firstCall(a, "n/x")
	})
}

func TestTheScopeNeedsALeaderAfterItsLastOne(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, scope string) {
		a := w.start("a")
		w.AwaitLeader(scope, a.client)
		a.stop()
		pass(time.Minute)
		list, err := w.Registry().ListScopes(t.Context(), &controlpb.ListScopesRequest{Scope: w.leaderScope()})
		if must(t, err); len(list.GetScopes()) != 1 || list.GetScopes()[0].GetIdle() {
			t.Errorf("the scopes are %v", list.GetScopes())
		}
	})
}

func TestInstallationsInTwoNamespacesAreSeparate(t *testing.T) {
	for _, id := range []string{"test", strings.Repeat("long.", 40) + "id"} {
		t.Run(id[:4], func(t *testing.T) {
			inModes(t, []mode{withLease, leaseShards.withShards(8)}, func(t *testing.T, w *world, _ string) {
				for _, namespace := range []string{"m", "n"} {
					w.configure = func(o *ctrl.Options) {
						o.LeaderElectionNamespace, o.LeaderElectionID, o.Cache.DefaultNamespaces = namespace, id, map[string]cache.Config{namespace: {}}
					}
					w.start(namespace)
				}
				pass(time.Minute)
				for i := range 32 {
					w.api.put("ConfigMap", fmt.Sprintf("%c/%d", "mn"[i%2], i), "1")
				}
				if pass(time.Second); len(w.allCalls()) != 32 {
					t.Errorf("%d of 32 objects are reconciled", len(w.allCalls()))
				}
			})
		})
	}
}

// Each step is one rolling update. A replica must not reconcile before its predecessor has ended.
func TestRollingUpdatesBetweenElectionsHaveOneLeader(t *testing.T) {
	for _, releases := range []bool{false, true} {
		virtual.Run(t, fmt.Sprint("ReleaseOnCancel ", releases), func(t *testing.T) {
			w := newWorld(t, withLease)
			w.configure = func(o *ctrl.Options) { o.LeaderElectionReleaseOnCancel = releases }
			w.api.put("ConfigMap", "n/x", "1")
			var old *replica
			for i, step := range []struct {
				plain bool
				mode
			}{{true, withLease}, {false, withLease}, {false, singleModes[2]}, {false, withName}, {false, singleModes[2]}, {false, withLease}, {true, withLease}} {
				w.plain, w.mode = step.plain, step.mode
				r := w.start(fmt.Sprint("r", i))
				if old != nil {
					if pass(time.Minute); len(w.callsOf(r, "n/x")) > 0 || !old.running() {
						t.Fatalf("in step %d, the new replica has not waited", i)
					}
					old.stop()
					<-old.ended
					must(t, old.err)
				}
				stopped := time.Now()
				if w.firstCall(r, "n/x"); releases && time.Since(stopped) > 5*time.Second {
					t.Errorf("step %d took %v", i, time.Since(stopped))
				}
				old = r
			}
		})
	}
}

func TestOnlyAnEarlierLeaderOfTheSameElectionLosesTheLeaseAtOnce(t *testing.T) {
	for holder, atOnce := range map[string]bool{
		"x@controller/n/test:CLUSTER:0":         true,
		"x@controller/n/test:CLUSTER:999999999": false,
		"x@controller/n/test:another:0":         false,
		"x@controller/test:CLUSTER:0":           false,
		"x":                                     false,
	} {
		virtual.Run(t, holder, func(t *testing.T) {
			w := newWorld(t, withLease)
			w.api.put("ConfigMap", "n/x", "1")
			a := w.start("a")
			w.firstCall(a, "n/x")
			a.stop()
			<-a.ended
			w.api.setHolder("n/test", strings.ReplaceAll(holder, "CLUSTER", a.client.Cluster()))
			began, b := time.Now(), w.start("b")
			pass(5 * time.Second)
			if held := len(b.client.Held()) > 0; held != atOnce {
				t.Errorf("the replica holds the scope: %t", held)
			}
			if w.firstCall(b, "n/x"); !atOnce && time.Since(began) < 15*time.Second {
				t.Errorf("the replica has taken the Lease after %v", time.Since(began))
			}
		})
	}
}

// A replica of 1.1 takes the Lease first, and then waits for the scope.
func TestAReplicaThatCannotTakeTheLeaseGivesTheScopeUp(t *testing.T) {
	inModes(t, singleModes[2:], func(t *testing.T, w *world, scope string) {
		a, b := w.pair(scope)
		w.api.setHolder("n/test", "")
		a.down.Store(true)
		w.plain = true
		w.setup = func(r *replica, _ *builder.Builder) {
			must(t, r.Add(manager.RunnableFunc(func(ctx context.Context) error {
				return r.client.Run(ctx, []client.Scope{{ID: scope, Priority: -1}}, func(led context.Context, _ client.Token) error { <-led.Done(); return nil })
			})))
		}
		old := w.start("old")
		<-old.Elected()
		pass(time.Minute)
		w.AwaitLeader(scope, old.client)
		w.api.put("ConfigMap", "n/x", "1")
		if pass(time.Minute); len(w.callsOf(b, "n/x")) > 0 {
			t.Error("both replicas reconcile")
		}
		old.stop()
		w.firstCall(b, "n/x")
	})
}

func TestOnlyANameWithALeaseKeepsTheShardsAtTheLeader(t *testing.T) {
	for m, want := range map[mode]int{leaseShards: 2, nameShards: 2, singleModes[2]: 1} {
		virtual.Run(t, m.title, func(t *testing.T) {
			w := newWorld(t, m.withShards(8))
			w.pair(w.leaderScope())
			pass(time.Minute)
			for i := range 32 {
				w.api.put("ConfigMap", fmt.Sprint("n/", i), "1")
			}
			poll.Until(t, "all are reconciled", func() bool { return len(w.allCalls()) == 32 })
			owners := map[string]bool{}
			for _, c := range w.allCalls() {
				owners[c.by] = true
			}
			if len(owners) != want {
				t.Errorf("the owners are %v, want %d", owners, want)
			}
		})
	}
}

func TestAnUnchangedControllerGetsTheTokenAndAWarmCache(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, _ string) {
		tokens := make(chan client.Token, 2)
		w.setup = func(r *replica, _ *builder.Builder) {
			must(t, ctrl.NewControllerManagedBy(r.Manager).For(&corev1.Secret{}).Complete(reconcile.Func(func(ctx context.Context, _ ctrl.Request) (ctrl.Result, error) {
				token, _ := client.TokenOf(ctx)
				tokens <- token
				return ctrl.Result{}, nil
			})))
		}
		w.api.put("Secret", "n/x", "1")
		a, b := w.pair(w.leaderScope())
		b.down.Store(true)
		if token := <-tokens; token.Fence != w.AwaitLeader(w.leaderScope(), a.client).Fence || len(tokens) > 0 || b.cached(t.Context(), &corev1.Secret{}, "n/x") != "1" {
			t.Errorf("the token is %+v; the standby has reconciled, or its cache is cold", token)
		}
	})
}
