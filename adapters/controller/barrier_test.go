package controller_test

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	toolscache "k8s.io/client-go/tools/cache"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	kube "sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func ownsSecrets(_ *replica, b *builder.Builder) { b.Owns(&corev1.Secret{}) }

// readSecretInB reports what each reconcile of replica b finds in its cache for the Secret n/x.
func readSecretInB(w *world) <-chan string {
	read := make(chan string, 64)
	w.reconcile = func(ctx context.Context, r *replica, _ string) (ctrl.Result, error) {
		if r.name == "b" {
			read <- r.cached(ctx, &corev1.Secret{}, "n/x")
		}
		return ctrl.Result{}, nil
	}
	return read
}

func TestASuccessorReadsItsPredecessorsWrites(t *testing.T) {
	selector, err := labels.Parse("name != elsewhere")
	must(t, err)
	caches := map[string]cache.Options{
		"whole":      {},
		"namespaced": {DefaultNamespaces: map[string]cache.Config{"m": {}, "n": {}}},
		"filtered":   {DefaultLabelSelector: selector},
	}
	for form, options := range caches {
		for write, values := range map[string][2]string{"create": {"", "new"}, "update": {"old", "new"}, "delete": {"old", ""}} {
			t.Run(form+" "+write, func(t *testing.T) {
				inModes(t, bothUses, func(t *testing.T, w *world, scope string) {
					w.configure, w.setup = func(o *ctrl.Options) { o.Cache = options }, ownsSecrets
					read := readSecretInB(w)
					w.api.put("ConfigMap", "n/x", "1")
					for i := range 7 {
						w.api.put("Secret", fmt.Sprint("n/", i), "on earlier pages")
					}
					if values[0] != "" {
						w.api.put("Secret", "n/x", values[0])
					}
					_, b := w.pair(scope)
					const lag = 20 * time.Second
					b.lag.Store(int64(lag))
					if values[1] == "" {
						w.api.delete("Secret", "n/x")
					} else {
						w.api.put("Secret", "n/x", values[1])
					}
					w.api.put("Secret", "other/elsewhere", "advances a version that some caches never reach")
					began := time.Now()
					w.askToTransfer(scope, b)
					if got := <-read; got != values[1] || time.Since(began) > lag+time.Second {
						t.Errorf("after %v, the successor reads %q, want %q after %v", time.Since(began), got, values[1], lag)
					}
				})
			})
		}
	}
}

func TestAnInformerThatStartsDuringATermIsFresh(t *testing.T) {
	inModes(t, bothUses, func(t *testing.T, w *world, scope string) {
		read := readSecretInB(w)
		w.api.put("ConfigMap", "n/x", "1")
		_, b := w.pair(scope)
		b.lag.Store(int64(time.Second))
		w.api.put("Secret", "n/x", "new")
		w.askToTransfer(scope, b)
		if got := <-read; got != "new" {
			t.Errorf("the successor reads %q", got)
		}
	})
}

func TestACacheThatLagsUnderConstantChangesCatchesUp(t *testing.T) {
	inModes(t, bothUses, func(t *testing.T, w *world, scope string) {
		w.api.put("ConfigMap", "n/x", "1")
		_, b := w.pair(scope)
		b.lag.Store(int64(time.Second))
		w.askToTransfer(scope, b)
		for i := 0; len(w.callsOf(b, "n/x")) == 0; i++ {
			if w.api.put("ConfigMap", "n/busy", fmt.Sprint(i)); i > 2000 {
				t.Fatal("the successor waits for changes that came after its election")
			}
			w.api.put("Secret", "n/uncached", "1")
			pass(time.Millisecond)
		}
	})
}

func TestAReplicaThatCannotCatchUpReleasesTheScope(t *testing.T) {
	inModes(t, bothUses, func(t *testing.T, w *world, scope string) {
		_, b := w.pair(scope)
		b.lag.Store(int64(time.Hour))
		w.api.put("ConfigMap", "n/x", "1")
		w.askToTransfer(scope, b)
		w.AwaitLeader(scope, b.client)
		w.start("c")
		before := len(w.allCalls())
		poll.Within(t, 3*time.Minute, "another replica reconciles", func() bool { return len(w.allCalls()) > before })
		if len(w.callsOf(b, "n/x")) > 0 {
			t.Error("the replica has reconciled without catching up")
		}
	})
}

func TestABrokenKindDelaysATakeoverBySecondsAndIsLogged(t *testing.T) {
	refuse := func(status int64) func(*replica) { return func(b *replica) { b.refusal.Store(status) } }
	for name, c := range map[string]struct {
		breakIn   func(*replica)
		transform toolscache.TransformFunc
	}{
		"gone":              {breakIn: refuse(http.StatusNotFound)},
		"forbidden":         {breakIn: refuse(http.StatusForbidden)},
		"failing":           {breakIn: refuse(http.StatusInternalServerError)},
		"initializing":      {breakIn: refuse(http.StatusTooManyRequests)},
		"unordered":         {breakIn: func(b *replica) { b.opaque.Store(true); b.lag.Store(int64(time.Hour)) }},
		"without a version": {func(*replica) {}, func(o any) (any, error) { o.(kube.Object).SetResourceVersion(""); return o, nil }},
	} {
		t.Run(name, func(t *testing.T) {
			inModes(t, bothUses, func(t *testing.T, w *world, scope string) {
				logged := &marks{set: map[string]bool{}}
				w.setup, w.configure = ownsSecrets, func(o *ctrl.Options) {
					o.Logger = funcr.New(func(_, line string) { logged.add(line) }, funcr.Options{})
					o.Cache.ByObject = map[kube.Object]cache.ByObject{&corev1.Secret{}: {Transform: c.transform}}
				}
				w.api.put("ConfigMap", "n/x", "1")
				_, b := w.pair(scope)
				c.breakIn(b)
				w.api.put("Secret", "n/x", "1")
				began := time.Now()
				w.askToTransfer(scope, b)
				if w.firstCall(b, "n/x"); time.Since(began) > 6*time.Second {
					t.Errorf("the takeover took %v", time.Since(began))
				}
				if !regexp.MustCompile(`going on without waiting for it".*Secret`).MatchString(logged.String()) {
					t.Errorf("the log does not name the kind: %v", logged)
				}
			})
		})
	}
}

func TestASlowListIsAwaited(t *testing.T) {
	inModes(t, bothUses, func(t *testing.T, w *world, scope string) {
		w.setup = ownsSecrets
		read := readSecretInB(w)
		w.api.put("ConfigMap", "n/x", "1")
		_, b := w.pair(scope)
		b.slow.Store(int64(30 * time.Second))
		b.lag.Store(int64(45 * time.Second))
		w.api.put("Secret", "n/x", "new")
		if w.askToTransfer(scope, b); <-read != "new" {
			t.Error("the successor has not waited for its cache")
		}
	})
}

func TestShardsThatArriveTogetherShareTheirLists(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, nameShards.withShards(128))
		w.start("a")
		b := w.start("b")
		pass(time.Minute)
		b.lag.Store(int64(5 * time.Second))
		w.api.put("ConfigMap", "n/x", "1")
		before := b.lists.Load()
		w.Cut("a")
		poll.Until(t, "b has all scopes", func() bool { return len(b.client.Held()) == 129 })
		if pass(10 * time.Second); b.lists.Load()-before > 16 {
			t.Errorf("64 shards have cost %d lists", b.lists.Load()-before)
		}
	})
}
