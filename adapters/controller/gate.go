package controller

import (
	"context"
	"errors"
	"sync"
	"testing"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"
)

// inTest lets a suite with envtest call the controller's own SetupWithManager without a cluster.
var inTest = testing.Testing()

// Complete replaces b.Complete(r), for a builder of mgr. The controller then runs in every replica, and calls r only for the
// requests that the replica owns. Its event sources must deliver each event to every replica, as informers do.
//
// The context of a reconcile carries the fencing token; see client.TokenOf. It ends before the lease does. A handover does not
// end it, and waits for the reconcile as long as the lease is renewed. A shutdown ends it after 5 s.
//
// A replica that gains a scope first waits for the manager's cache, which costs up to one list of each cached kind. It does not
// wait for a kind that is gone or forbidden, or for a second cache. An object that was both created and deleted while the cache
// lagged can still appear there briefly.
//
// The metrics of controller-runtime count a request for another replica as a successful reconcile.
//
// mgr must come from [NewManager]. Under go test, Complete also accepts any other manager, and is then the same as b.Complete(r).
func Complete(mgr manager.Manager, b *builder.Builder, r reconcile.Reconciler) error {
	_, err := Build(mgr, b, r)
	return err
}

// Build is like [Complete], and returns the controller.
func Build(mgr manager.Manager, b *builder.Builder, r reconcile.Reconciler) (controller.Controller, error) {
	m, ok := mgr.(*replica)
	if !ok && !inTest {
		return nil, errors.New("controller: this manager takes no part in the election; create it with this package's NewManager, and pass it unwrapped")
	}
	if !ok || r == nil {
		return b.Build(r)
	}
	g := &gate{replica: m, reconciler: r, requests: &requests{cached: m.informers.has, log: m.log}, started: make(chan struct{})}
	m.setup.Lock()
	defer m.setup.Unlock()
	c, err := b.Build(g)
	if err != nil {
		return nil, err
	}
	if err := c.Watch(source.Func(g.start)); err != nil {
		return nil, err
	}
	g.controller, m.gates = c, append(m.gates, g)
	return c, nil
}

// wrapped returns the gates of all wrapped controllers.
func (m *replica) wrapped() []*gate {
	m.setup.RLock()
	defer m.setup.RUnlock()
	return m.gates
}

// firstRequest reaches the gate once the controller's caches have synced and its workers run. No object has such a name.
var firstRequest = reconcile.Request{NamespacedName: types.NamespacedName{Name: "leadership/started"}}

// gate stands between a controller and its reconciler.
type gate struct {
	replica    *replica
	reconciler reconcile.Reconciler
	controller manager.Runnable
	requests   *requests
	once       sync.Once
	started    chan struct{}
}

func (g *gate) start(ctx context.Context, q queue) error {
	g.requests.attach(q)
	q.Add(firstRequest)
	go g.requests.keepSweeping(ctx)
	return nil
}

// Reconcile drops a request that this replica does not own. It remembers the request first, so that a term that begins
// meanwhile either admits it or queues it again.
func (g *gate) Reconcile(ctx context.Context, r reconcile.Request) (reconcile.Result, error) {
	if r == firstRequest {
		g.once.Do(func() { close(g.started) })
		return reconcile.Result{}, nil
	}
	shard := g.replica.options.shardOf(r)
	g.requests.remember(shard, r)
	t := g.replica.owned.of(shard)
	if t == nil || !t.enter() {
		return reconcile.Result{}, nil
	}
	defer t.leave()
	ctx, cancel := t.context(ctx)
	defer cancel()
	return g.reconciler.Reconcile(ctx, r)
}
