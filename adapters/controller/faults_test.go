package controller_test

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/handler"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const objects = 24

var seeds = flag.Int("seeds", 10, "how many random scenarios to run")

// mirror copies each ConfigMap to a Secret, and checks what the module promises. It gets a Secret right only at the second
// attempt, so a lost retry or deletion leaves a difference.
type mirror struct {
	*world
	random *rand.Rand

	mu      sync.Mutex
	active  map[string]string // the replica that reconciles an object
	written map[string]write  // the last write of each Secret
	tried   map[string]string
	terms   map[string]uint64 // the last fence of each replica
}

type write struct {
	fence   uint64
	version int
}

func (m *mirror) reconcile(ctx context.Context, r *replica, name string) (ctrl.Result, error) {
	token, _ := client.TokenOf(ctx)
	var secret corev1.Secret
	want, have := r.cached(ctx, &corev1.ConfigMap{}, name), r.cached(ctx, &secret, name)
	takes := m.begin(r, name, token.Fence, secret.ResourceVersion)
	defer m.end(name)
	select {
	case <-time.After(takes):
	case <-ctx.Done():
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	switch attempt := fmt.Sprint(token.Fence, want); {
	case ctx.Err() != nil || r.down.Load() || r.failure.Load() != 0:
		return ctrl.Result{}, errors.New("cannot write")
	case want == have && m.api.value("Secret", name) == have:
	case m.tried[name] != attempt:
		m.tried[name] = attempt
		return ctrl.Result{RequeueAfter: time.Second}, nil
	case want == "":
		m.api.delete("Secret", name)
		delete(m.written, name)
	default:
		m.written[name] = write{token.Fence, m.api.put("Secret", name, want)}
	}
	return ctrl.Result{}, nil
}

// begin checks a reconcile that has read a version of its Secret, and returns how long it takes.
func (m *mirror) begin(r *replica, name string, fence uint64, read string) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if other := m.active[name]; other != "" {
		m.t.Errorf("%s and %s reconcile %s at once", other, r.name, name)
	}
	m.active[name] = r.name
	if first := cmp.Or(m.terms[r.name], fence); m.shards == 0 && first != fence {
		m.t.Errorf("%s leads again in the same process", r.name)
	}
	m.terms[r.name] = fence
	if version, _ := strconv.Atoi(read); m.written[name].fence != fence && version < m.written[name].version {
		m.t.Errorf("%s reads version %d of %s under fence %d, after the write %+v", r.name, version, name, fence, m.written[name])
	}
	return time.Duration(m.random.ExpFloat64() * float64(150*time.Millisecond))
}

func (m *mirror) end(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.active, name)
}

func (m *mirror) converged() error {
	for i := range objects {
		name := fmt.Sprint("n/", i)
		if want, have := m.api.value("ConfigMap", name), m.api.value("Secret", name); want != have {
			return fmt.Errorf("%s is %q, and its mirror %q", name, want, have)
		}
	}
	return nil
}

// fleet injects faults.
type fleet struct {
	*world
	random   *rand.Rand
	replicas []*replica
	started  int
}

func (f *fleet) add() {
	f.started++
	f.replicas = append(f.replicas, f.start(fmt.Sprint("r", f.started)))
}

// restart replaces the replicas that have ended. Only the end of the leader's term may end one.
func (f *fleet) restart() {
	for _, r := range slices.Clone(f.replicas) {
		if !r.running() {
			wantError(f.t, r.err, "leader election lost")
			f.replicas = slices.DeleteFunc(f.replicas, func(other *replica) bool { return other == r })
			f.add()
		}
	}
}

// injure applies a random fault, and returns what ends it.
func (f *fleet) injure() (heal func()) {
	i := f.random.IntN(len(f.replicas))
	switch r := f.replicas[i]; f.random.IntN(9) {
	case 0:
		f.Cut(r.name)
		return func() { f.Heal(r.name) }
	case 1:
		r.lag.Store(int64(f.random.IntN(6)) * int64(time.Second))
	case 2:
		r.down.Store(true)
		return func() { r.down.Store(false) }
	case 3:
		node := fmt.Sprint("node-", 1+f.random.IntN(3))
		f.Cut(node)
		return func() { f.Heal(node) }
	case 4:
		if len(f.replicas) < 4 {
			f.add()
		}
	case 5:
		r.failure.Store(http.StatusUnauthorized)
		return func() { r.failure.Store(0) }
	case 6: // it is refused if r does not campaign
		_, _ = f.Registry().Transfer(f.t.Context(), &controlpb.TransferRequest{RequestId: fmt.Sprint(f.random.Int()), Scope: f.leaderScope(), ToMember: r.name})
	default:
		r.stop()
		if f.replicas = slices.Delete(f.replicas, i, i+1); len(f.replicas) < 2 {
			f.add()
		}
	}
	return func() {}
}

func (f *fleet) changeObjects(seconds int) {
	for range seconds * 5 {
		if name := fmt.Sprint("n/", f.random.IntN(objects)); f.random.IntN(5) > 0 {
			f.api.put("ConfigMap", name, strconv.Itoa(f.random.Int()))
		} else if f.api.value("ConfigMap", name) != "" {
			f.api.delete("ConfigMap", name)
		}
		pass(200 * time.Millisecond)
		f.restart()
	}
}

func TestRandomFaultsLeaveOneReconcilerAndConverge(t *testing.T) {
	for seed := range uint64(*seeds) {
		virtual.Run(t, fmt.Sprint(seed), func(t *testing.T) {
			w := newWorld(t, allModes[seed%uint64(len(allModes))])
			w.shards *= 8
			m := &mirror{world: w, random: rand.New(rand.NewPCG(seed, 1)), active: map[string]string{}, written: map[string]write{}, tried: map[string]string{}, terms: map[string]uint64{}}
			w.reconcile = m.reconcile
			w.setup = func(_ *replica, b *builder.Builder) { b.Watches(&corev1.Secret{}, &handler.EnqueueRequestForObject{}) }
			f := &fleet{world: w, random: rand.New(rand.NewPCG(seed, 2))}
			f.add()
			f.add()
			for round := range 16 {
				heal := f.injure()
				f.changeObjects(1 + f.random.IntN(14))
				if heal(); round%4 == 3 {
					f.injure()() // a last move, after which no event helps
					must(t, poll.For(5*time.Minute, func() error { f.restart(); return m.converged() }))
				}
			}
		})
	}
}
