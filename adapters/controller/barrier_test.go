package controller_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/cache"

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
				inBothModes(t, func(t *testing.T, w *world, scope string) {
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
	inBothModes(t, func(t *testing.T, w *world, scope string) {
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
	inBothModes(t, func(t *testing.T, w *world, scope string) {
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
	inBothModes(t, func(t *testing.T, w *world, scope string) {
		w.setup = ownsSecrets
		w.api.put("ConfigMap", "n/x", "1")
		a, b := w.pair(scope)
		b.refusal.Store(http.StatusInternalServerError)
		w.askToTransfer(scope, b)
		poll.Within(t, 3*time.Minute, "the scope returns", func() bool { return len(w.callsOf(a, "n/x")) == 2 })
		if len(w.callsOf(b, "n/x")) > 0 {
			t.Error("the replica has reconciled without catching up")
		}
	})
}

func TestAKindThatIsGoneOrForbiddenStopsNothing(t *testing.T) {
	for _, refusal := range []int64{http.StatusNotFound, http.StatusForbidden} {
		virtual.Run(t, http.StatusText(int(refusal)), func(t *testing.T) {
			w := newWorld(t, 0)
			w.setup = ownsSecrets
			w.api.put("ConfigMap", "n/x", "1")
			_, b := w.pair(leaderScope)
			b.refusal.Store(refusal)
			w.askToTransfer(leaderScope, b)
			w.firstCall(b, "n/x")
		})
	}
}

func TestShardsThatArriveTogetherShareTheirLists(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 128)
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
