package controller_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	kube "sigs.k8s.io/controller-runtime/pkg/client"
	runtimecontroller "sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/metrics"
	"sigs.k8s.io/controller-runtime/pkg/predicate"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestOnlyTheOwnerReconcilesAndTheStandbyIsWarm(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, scope string) {
		a, b := w.pair(scope)
		w.api.put("ConfigMap", "n/x", "1")
		if token, _ := client.TokenOf(w.firstCall(a, "n/x").ctx); token.Scope != scope || token.Fence != w.AwaitLeader(scope, a.client).Fence {
			t.Errorf("the context carries %+v", token)
		}
		pass(time.Minute)
		b.down.Store(true)
		if len(w.callsOf(b, "n/x")) > 0 || b.cached(t.Context(), &corev1.ConfigMap{}, "n/x") != "1" {
			t.Error("the standby has reconciled, or its cache is cold")
		}
	})
}

// blockInA makes the reconciles of replica a wait for their context or for release. It reports whether the lease still held then.
func blockInA(w *world, release <-chan struct{}) <-chan error {
	leading := make(chan error, 8)
	w.reconcile = func(ctx context.Context, r *replica, _ string) (ctrl.Result, error) {
		if r.name == "a" {
			select {
			case <-ctx.Done():
			case <-release:
			}
			leading <- client.Leading(ctx)
		}
		return ctrl.Result{}, nil
	}
	return leading
}

func TestAShardsContextEndsBeforeTheLeaseAndTheProcessGoesOn(t *testing.T) {
	for _, handingOver := range []bool{false, true} {
		t.Run(fmt.Sprint("handing over ", handingOver), func(t *testing.T) {
			inModes(t, shardModes, func(t *testing.T, w *world, scope string) {
				leading := blockInA(w, nil)
				a, b := w.followerPair(scope)
				w.api.put("ConfigMap", "n/x", "1")
				first := w.firstCall(a, "n/x")
				if handingOver {
					w.askToTransfer(scope, b)
					pass(time.Second)
				}
				w.Cut("a")
				if err := <-leading; err != nil || !errors.Is(context.Cause(first.ctx), client.ErrLeaseLapsed) {
					t.Errorf("the context ended with %v; the lease then: %v", context.Cause(first.ctx), err)
				}
				w.firstCall(b, "n/x")
				w.Heal("a")
				b.stop()
				poll.Until(t, "a reconciles again", func() bool { return len(w.callsOf(a, "n/x")) == 2 })
			})
		})
	}
}

func TestErrReadsTheClockAfterASuspension(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, scope string) {
		blockInA(w, nil)
		a, _ := w.followerPair(scope)
		w.api.put("ConfigMap", "n/x", "1")
		ctx := w.firstCall(a, "n/x").ctx
		if w.Suspend("a", time.Hour); ctx.Err() == nil {
			t.Error("the context outlives the lease")
		}
		if pass(time.Minute); a.running() == (w.shards == 0) {
			t.Errorf("the replica runs: %t; its error is %v", a.running(), a.err)
		}
	})
}

func TestAShardsHandoverWaitsForAReconcileWithoutLimit(t *testing.T) {
	inModes(t, shardModes, func(t *testing.T, w *world, scope string) {
		release := make(chan struct{})
		blockInA(w, release)
		a, b := w.pair(scope)
		w.api.put("ConfigMap", "n/x", "1")
		ctx := w.firstCall(a, "n/x").ctx
		w.askToTransfer(scope, b)
		pass(time.Second)
		w.api.put("ConfigMap", "n/y", "1")
		pass(3 * time.Minute)
		if ctx.Err() != nil || len(w.callsOf(b, "n/x")) > 0 || len(w.callsOf(a, "n/y")) > 0 {
			t.Errorf("during the handover, the context is %v and the calls are %v", ctx.Err(), w.allCalls())
		}
		close(release)
		w.firstCall(b, "n/x")
		w.firstCall(b, "n/y")
	})
}

func TestAShutdownLetsAShardsReconcileFinishAndThenCancelsIt(t *testing.T) {
	inModes(t, shardModes, func(t *testing.T, w *world, scope string) {
		leading := blockInA(w, nil)
		a, b := w.pair(scope)
		w.api.put("ConfigMap", "n/x", "1")
		ctx := w.firstCall(a, "n/x").ctx
		a.stop()
		if pass(4 * time.Second); ctx.Err() != nil || len(w.callsOf(b, "n/x")) > 0 {
			t.Errorf("after 4 s, the context is %v and the calls are %v", ctx.Err(), w.allCalls())
		}
		must(t, <-leading)
		<-a.ended
		must(t, a.err)
		w.firstCall(b, "n/x")
	})
}

func TestAShardsWorkThatOutlastsTheLeaseEndsTheProcess(t *testing.T) {
	inModes(t, shardModes, func(t *testing.T, w *world, scope string) {
		w.reconcile = func(context.Context, *replica, string) (ctrl.Result, error) {
			<-t.Context().Done()
			return ctrl.Result{}, nil
		}
		a, b := w.followerPair(scope)
		w.api.put("ConfigMap", "n/x", "1")
		w.firstCall(a, "n/x")
		w.Cut("a")
		if w.firstCall(b, "n/x"); a.running() {
			t.Fatal("the successor reconciles beside its predecessor")
		}
		wantError(t, a.err, "work for "+scope+" has outlasted the lease")
	})
}

func TestAReplicaThatCannotUseTheAPIServerGivesWay(t *testing.T) {
	for name, set := range map[string]func(r *replica, on int64){
		"unreachable":  func(r *replica, on int64) { r.down.Store(on == 1) },
		"unauthorized": func(r *replica, on int64) { r.failure.Store(on * http.StatusUnauthorized) },
		"without etcd": func(r *replica, on int64) { r.failure.Store(on * http.StatusInternalServerError) },
	} {
		t.Run(name, func(t *testing.T) {
			inModes(t, allModes, func(t *testing.T, w *world, scope string) {
				blockInA(w, nil)
				a, b := w.followerPair(scope)
				w.api.put("ConfigMap", "n/x", "1")
				w.firstCall(a, "n/x")
				set(a, 1)
				if pass(5 * time.Second); len(w.callsOf(b, "n/x")) > 0 {
					t.Error("a short outage has moved the scope")
				}
				if pass(8 * time.Second); len(w.callsOf(b, "n/x")) == 0 {
					t.Error("the failover takes longer than with a Lease")
				}
				if w.shards == 0 {
					<-a.ended
					wantError(t, a.err, "leader election lost")
					return
				}
				set(a, 0)
				b.stop()
				poll.Until(t, "a reconciles again", func() bool { return len(w.callsOf(a, "n/x")) == 2 })
			})
		})
	}
}

func TestAStandbyThatCannotUseTheAPIServerGivesTheScopeUp(t *testing.T) {
	inModes(t, singleModes, func(t *testing.T, w *world, scope string) {
		w.api.put("ConfigMap", "n/x", "1")
		_, b := w.pair(scope)
		c := w.start("c")
		pass(5 * time.Second)
		b.down.Store(true)
		w.askToTransfer(scope, b)
		if pass(time.Second); len(w.callsOf(c, "n/x")) == 0 || !b.running() {
			t.Errorf("the calls are %v; the standby runs: %t", w.allCalls(), b.running())
		}
	})
}

func TestAReconcilesContextEndsWithTheOwnership(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, scope string) {
		a, b := w.pair(scope)
		w.api.put("ConfigMap", "n/x", "1")
		loop, cancel := context.WithCancel(w.firstCall(a, "n/x").ctx)
		defer cancel()
		if pass(time.Minute); loop.Err() != nil || runtimecontroller.ReconcileIDFromContext(loop) == "" {
			t.Errorf("after the call, the context has ended with %v, or has lost its values", context.Cause(loop))
		}
		w.askToTransfer(scope, b)
		if w.firstCall(b, "n/x"); loop.Err() == nil {
			t.Error("the context outlives the ownership")
		}
	})
}

func TestAReconciliationTimeoutEndsOnlyItsOwnCall(t *testing.T) {
	inModes(t, allModes, func(t *testing.T, w *world, scope string) {
		w.configure = func(o *ctrl.Options) { o.Controller.ReconciliationTimeout = time.Minute }
		leading := blockInA(w, nil)
		a, _ := w.pair(scope)
		for _, name := range []string{"n/x", "n/y"} {
			w.api.put("ConfigMap", name, "1")
			if err, ctx := <-leading, w.firstCall(a, name).ctx; err != nil || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
				t.Errorf("the context of %s ended with %v; the lease then: %v", name, ctx.Err(), err)
			}
		}
	})
}

// total returns the sum of a metric over the series of one controller.
func total(t *testing.T, metric, controller string) (sum float64) {
	families, err := metrics.Registry.Gather()
	must(t, err)
	for _, family := range families {
		for _, series := range family.GetMetric() {
			for _, label := range series.GetLabel() {
				if family.GetName() == metric && label.GetName() == "controller" && label.GetValue() == controller {
					sum += series.GetCounter().GetValue() + series.GetGauge().GetValue()
				}
			}
		}
	}
	return sum
}

func TestMetricsCountOnlyRealWork(t *testing.T) {
	for _, prioritized := range []bool{true, false} {
		t.Run(fmt.Sprint("priority queue ", prioritized), func(t *testing.T) {
			inModes(t, []mode{withLease, leaseShards.withShards(8)}, func(t *testing.T, w *world, scope string) {
				run := rand.Text() // the registry of metrics is global
				w.configure = func(o *ctrl.Options) { o.Controller.UsePriorityQueue = &prioritized }
				w.setup = func(r *replica, b *builder.Builder) { b.Named(run + r.name) }
				w.reconcile = func(context.Context, *replica, string) (ctrl.Result, error) {
					return ctrl.Result{RequeueAfter: time.Minute}, nil
				}
				for i := range 32 {
					w.api.put("ConfigMap", fmt.Sprint("n/", i), "1")
				}
				w.pair(scope) // the shards that move leave their retries behind
				pass(200 * time.Second)
				for _, name := range []string{"a", "b"} {
					calls := len(slices.DeleteFunc(w.allCalls(), func(c call) bool { return c.by != name }))
					if counted, waiting := total(t, "controller_runtime_reconcile_total", run+name), total(t, "workqueue_depth", run+name); counted != float64(calls) || waiting != 0 {
						t.Errorf("%s has made %d reconciles and counts %v; its queue holds %v", name, calls, counted, waiting)
					}
				}
			})
		})
	}
}

func TestASuccessorRepeatsRetriesAndDeletionsButRespectsPredicates(t *testing.T) {
	inModes(t, bothUses, func(t *testing.T, w *world, scope string) {
		w.setup = func(_ *replica, b *builder.Builder) {
			b.WithEventFilter(predicate.NewPredicateFuncs(func(o kube.Object) bool { return o.GetName() != "ignored" }))
		}
		w.reconcile = func(_ context.Context, _ *replica, name string) (ctrl.Result, error) {
			if name == "n/retried" {
				return ctrl.Result{RequeueAfter: time.Hour}, nil
			}
			return ctrl.Result{}, nil
		}
		for _, name := range []string{"n/retried", "n/ignored", "n/deleted", "n/long-gone"} {
			w.api.put("ConfigMap", name, "1")
		}
		_, b := w.pair(scope)
		w.api.delete("ConfigMap", "n/long-gone")
		pass(12 * time.Minute)
		w.Cut("a")
		w.api.delete("ConfigMap", "n/deleted")
		w.firstCall(b, "n/retried")
		if c := w.firstCall(b, "n/deleted"); c.value != "" {
			t.Errorf("the deleted object has the value %q", c.value)
		}
		if pass(time.Minute); len(w.callsOf(b, "n/ignored"))+len(w.callsOf(b, "n/long-gone")) > 0 {
			t.Errorf("the successor has reconciled too much: %v", w.allCalls())
		}
	})
}

func TestTheKeyKeepsANamespaceTogether(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, leaseShards.withShards(8))
		w.key = func(r ctrl.Request) string { return r.Namespace }
		w.start("a")
		w.start("b")
		pass(time.Minute)
		for i := range 64 {
			w.api.put("ConfigMap", fmt.Sprintf("n%d/x%d", i%16, i), "1")
		}
		pass(time.Second)
		owners, shares := map[string]string{}, map[string]int{}
		for _, c := range w.allCalls() {
			namespace, _, _ := strings.Cut(c.name, "/")
			if other := owners[namespace]; other != "" && other != c.by {
				t.Errorf("both replicas reconcile %s", namespace)
			}
			owners[namespace] = c.by
			shares[c.by]++
		}
		if len(w.allCalls()) != 64 || len(shares) != 2 {
			t.Errorf("the replicas have reconciled %v objects, want 64 between both", shares)
		}
	})
}

func TestARollingUpdateToShardsHasOneOwnerAtATime(t *testing.T) {
	inModes(t, singleModes, func(t *testing.T, w *world, _ string) {
		w.api.put("ConfigMap", "n/x", "1")
		single := w.start("single")
		w.firstCall(single, "n/x")
		waiting := w.start("waiting")
		w.shards = 4
		sharded := w.start("sharded")
		if pass(time.Minute); len(w.callsOf(sharded, "n/x")) > 0 {
			t.Error("a shard is reconciled beside the single leader")
		}
		w.askToTransfer(w.leaderScope(), sharded)
		w.firstCall(sharded, "n/x")
		if w.mode.name == "" || !w.lease {
			w.askToTransfer(w.leaderScope(), waiting)
			<-waiting.ended
			if wantError(t, waiting.err, "set Shards to 4"); len(w.callsOf(waiting, "n/x")) > 0 {
				t.Error("an earlier replica reconciles beside the shards")
			}
			sharded = w.start("again")
			w.AwaitLeader(w.leaderScope(), sharded.client)
		}
		waiting.stop()

		w.shards = 8
		other := w.start("other")
		if w.mode.name != "" && w.lease { // it opens the shards only as the leader
			pass(5 * time.Second)
			sharded.stop()
			<-other.ended
			wantError(t, other.err, "8")
			return
		}
		<-other.ended
		wantError(t, other.err, "8")
		w.shards = 0
		back := w.start("back")
		if pass(5 * time.Second); back.running() {
			t.Fatal("a replica without shards would replace the working ones")
		}
		if wantError(t, back.err, "set Shards to 4"); len(w.callsOf(back, "n/x")) > 0 {
			t.Error("a single leader reconciles beside the shards")
		}
	})
}
