package controller

import (
	"context"
	"errors"

	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

// Complete replaces b.Complete(r), for a builder of mgr, and spreads that controller's requests over [Options.Shards]. The
// controller runs in every replica, and calls r only for the requests that the replica owns. A replica can lose a request and own it
// again, so r must keep nothing between reconciles. The event sources must deliver each event to every replica, as informers do.
//
// The context of a reconcile carries the shard's fencing token; see client.TokenOf. It ends with the ownership of the shard, and
// before the lease does. A handover waits for running reconciles as long as the lease is renewed, and a shutdown for 5 s.
//
// Without shards, the controller runs only at the leader. If mgr holds no election of [NewManager], as in a test with envtest,
// Complete is the same as b.Complete(r).
func Complete(mgr manager.Manager, b *builder.Builder, r reconcile.Reconciler) error {
	_, err := Build(mgr, b, r)
	return err
}

// Build is like [Complete], and returns the controller.
func Build(mgr manager.Manager, b *builder.Builder, r reconcile.Reconciler) (controller.Controller, error) {
	if r == nil {
		return b.Build(r)
	}
	g := &gate{reconciler: r}
	c, err := b.Build(g)
	if _, elects := mgr.(*replica); err == nil && elects && g.owned == nil {
		return nil, errors.New("controller: the manager did not recognize the new controller; build it for this manager, with the controller-runtime that this module's go.mod names")
	}
	return c, err
}

// gate stands between a controller from Build and its reconciler.
type gate struct {
	reconciler reconcile.Reconciler
	owned      *owned // set when a replica adds the controller
}

// Reconcile drops a request whose term has ended since the queue admitted it. The queue has remembered it for the next term.
func (g *gate) Reconcile(ctx context.Context, r reconcile.Request) (reconcile.Result, error) {
	if g.owned == nil || g.owned.shardOf == nil {
		return g.reconciler.Reconcile(ctx, r)
	}
	t := g.owned.of(g.owned.shardOf(r))
	if t == nil || !t.enter() {
		return reconcile.Result{}, nil
	}
	defer t.leave()
	ctx, cancel := t.context(ctx)
	defer cancel()
	return g.reconciler.Reconcile(ctx, r)
}
