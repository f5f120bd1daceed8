package controller

import (
	"context"
	"reflect"

	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/webhook"
)

// runnable is what the inner manager starts: in every replica, or only at the leader.
type runnable struct {
	start   func(context.Context) error
	elected bool
}

func (r runnable) Start(ctx context.Context) error { return r.start(ctx) }
func (r runnable) NeedLeaderElection() bool        { return r.elected }

type warmer interface{ Warmup(context.Context) error }

// warming is a runnable that keeps the Warmup method of the runnable that it starts.
type warming struct {
	runnable
	warmer
}

// Add adds a runnable. A controller with shards runs in every replica. Any other runnable that needs an election runs under the
// leader's term.
func (m *replica) Add(r manager.Runnable) error {
	owner, g := &m.leader, gateOf(r)
	if g == nil && !needsElection(r) {
		return m.Manager.Add(r)
	}
	if g != nil {
		if m.options.Shards > 0 {
			owner = &m.shards
		}
		g.owned = owner
	}
	if construct := field[newQueueFunc](r, "NewQueue"); construct != nil {
		*construct = owner.track(m.life, &requests{cached: m.informers.has, log: m.log}).wrap(*construct)
	}
	if owner == &m.shards {
		return m.Manager.Add(runnable{start: r.Start})
	}
	atLeader := runnable{elected: true, start: func(ctx context.Context) error { return m.leader.of(0).run(ctx, r) }}
	if w, ok := r.(warmer); ok {
		return m.Manager.Add(warming{atLeader, w})
	}
	return m.Manager.Add(atLeader)
}

// needsElection classifies a runnable as controller-runtime does.
func needsElection(r manager.Runnable) bool {
	switch r := r.(type) {
	case interface{ GetCache() cache.Cache }, webhook.Server:
		return false
	case manager.LeaderElectionRunnable:
		return r.NeedLeaderElection()
	}
	return true
}

// gateOf returns the gate of a controller from Build, or nil.
func gateOf(r manager.Runnable) (g *gate) {
	if do := field[reconcile.Reconciler](r, "Do"); do != nil && field[newQueueFunc](r, "NewQueue") != nil {
		g, _ = (*do).(*gate)
	}
	return g
}

// field returns an exported field of a controller, or nil if r has none of that name and type. Reflection is the only way to it:
// the controller's type is internal, and a builder's options can only be replaced whole.
func field[T any](r manager.Runnable, name string) *T {
	v := reflect.Indirect(reflect.ValueOf(r))
	if _, ok := r.(controller.Controller); !ok || v.Kind() != reflect.Struct || !v.CanAddr() {
		return nil
	}
	if f, ok := v.Type().FieldByName(name); !ok || len(f.Index) > 1 || f.Type != reflect.TypeFor[T]() {
		return nil
	}
	return v.FieldByName(name).Addr().Interface().(*T)
}
