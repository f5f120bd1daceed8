package swarm

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	billingScope = "billing"
	leaseScope   = "lease/default/cron"
	electorID    = "kube"
)

var (
	jobScopes   = []string{"job/a", "job/b"}
	shardScopes = []string{"shard/orders/0000", "shard/orders/0001"}
	allScopes   = slices.Concat([]string{billingScope, leaseScope}, jobScopes, shardScopes)
	workerIDs   = []string{"alice", "bob", "carol"}
	memberIDs   = append([]string{electorID}, workerIDs...)
)

// A game is the world in which operators give random commands about processes whose functions are slow, fail or get stuck.
type game struct {
	*world
	cluster *testcluster.Cluster
	ref     *referee
	rng     *rand.Rand // for the goroutine of the test
	workers []*worker
	closed  <-chan struct{} // of the worker that was restarted last
	focus   string          // the scope of the latest command
}

func drawOperators(*rand.Rand) mix {
	return mix{ttl: core.DefaultTTL, recovers: 3 * core.DefaultTTL, features: []feature{withUnruly, withEvictions}}
}

func (w *world) playOperators(r *rand.Rand) {
	g := &game{world: w, cluster: w.registry.(*clusterBackend).Cluster, ref: newReferee(w.history, allScopes...), rng: r, focus: billingScope}
	for _, scope := range jobScopes {
		g.declare(scope)
	}
	w.newProc(w.ctx, r, electorID, electorID).start(0, g.elect)
	time.Sleep(retryPeriod)
	for _, id := range workerIDs {
		g.workers = append(g.workers, g.startWorker(id, id))
	}
	g.running.Go(func() {
		for ; w.ctx.Err() == nil; pause(w.ctx, lookEvery) {
			g.ref.look(g.snapshot())
		}
	})
	for step := 0; step < 70 && !g.broken(); step++ {
		time.Sleep(upTo(g.rng, oneOf(g.rng, 20*time.Millisecond, time.Second, 3*time.Second)))
		g.step()
	}
	for _, member := range memberIDs {
		g.uncordon(member)
	}
	time.Sleep(2 * g.recovery()) // for the last deadlines
	w.finish()
	w.judgeQuestions(r, w.readTrail(r))
}

func (g *game) broken() (broken bool) {
	g.with(func() { broken = len(g.breaches) > 0 })
	return broken
}

func (g *game) trace(format string, args ...any) {
	g.with(func() { g.note("! "+format, args...) })
}

// snapshot reads the registrar's copy of the registry. It returns nil if there is no registrar.
func (g *game) snapshot() (s *snapshot) {
	name := g.cluster.Registrar()
	for _, n := range g.cluster.Nodes {
		if n.Name != name {
			continue
		}
		n.Host().View(func(r *registry.Registry, _ replica.Status) {
			s = &snapshot{lastFence: r.LastFence(), scopes: map[string]registry.ScopeStatus{}}
			for _, scope := range allScopes {
				if status, declared := r.Scope(scope); declared {
					s.scopes[scope] = status
				}
			}
		})
	}
	return s
}

// step does one random thing. Commands often stay with one scope, because they interact there.
func (g *game) step() {
	if g.rng.IntN(3) == 0 {
		g.focus = oneOf(g.rng, allScopes...)
	}
	scope, member := g.focus, oneOf(g.rng, workerIDs...)
	if g.rng.IntN(10) == 0 {
		member = electorID
	}
	within := oneOf(g.rng, nil, durationpb.New(0), durationpb.New(2*time.Second), durationpb.New(upTo(g.rng, 5*time.Second)))
	switch n := g.rng.IntN(100); {
	case n < 28:
		g.impatiently(func() { g.transfer(scope, member, within) })
	case n < 38:
		g.impatiently(func() { g.transfer(scope, "", within) })
	case n < 43:
		g.transfer(scope, "", durationpb.New(0))
	case n < 51:
		g.cancel(scope)
	case n < 58:
		drain := g.rng.IntN(4) > 0
		g.impatiently(func() { g.cordon(member, drain, within) })
	case n < 72:
		g.uncordon(member)
	case n < 81:
		g.impatiently(func() { g.retire(scope, within) })
		if g.rng.IntN(4) > 0 {
			time.Sleep(upTo(g.rng, slack))
			g.declare(scope)
		}
	case n < 91:
		g.declare(scope)
	case n < 94:
		w, run := oneOf(g.rng, g.workers...), g.rng.IntN(3)
		g.trace("%s restarts its run %d", w.member, run)
		w.restartRun(run)
	case n < 96:
		g.restartWorker(g.rng.IntN(len(g.workers)))
	default:
		g.disturb(oneOf(g.rng, member, oneOf(g.rng, g.cluster.Nodes...).Name))
	}
}

// impatiently gives a command, and sometimes repeats it before it can have finished.
func (g *game) impatiently(command func()) {
	if command(); g.rng.IntN(3) == 0 {
		time.Sleep(slack + upTo(g.rng, time.Second))
		command()
	}
}

// bounded makes an operator's call with a time limit. If the call is accepted, the limit is a deadline
// for each leadership that it applies to. applies is given the scope before and after the call.
func (g *game) bounded(d deadline, within *durationpb.Duration, applies func(before, after registry.ScopeStatus) bool, call func(ctx context.Context, id string) error) {
	e := &eviction{scope: d.scope, member: d.drained, lastFence: math.MaxUint64, due: g.now() + within.AsDuration()}
	if within != nil {
		g.with(func() { g.evictions = append(g.evictions, e) })
		d.within = within.AsDuration()
		d.command += fmt.Sprint(" --within ", d.within)
	}
	before, began := g.snapshot(), g.now()
	accepted := g.command(d.command, call)
	after := g.snapshot()
	g.with(func() {
		if !accepted {
			e.lastFence = 0
		} else if after != nil {
			e.lastFence = after.lastFence
		}
	})
	if !accepted || within == nil || before == nil || after == nil {
		return
	}
	d.from, d.soft = g.now(), d.soft && d.within > 0
	g.with(func() {
		for scope, s := range before.scopes {
			if !s.Led || !applies(s, after.scopes[scope]) {
				continue
			}
			if g.ref.preparingAt(scope) >= began-lookEvery || g.ref.anyRests(scope, s.Leader.Fence) {
				g.ref.scopes[scope].preparingAt = d.from // the successor may have declined while the answer was on its way
			}
			d.scope, d.fence = scope, s.Leader.Fence
			g.ref.deadlines = append(g.ref.deadlines, d)
		}
	})
}

// drop forgets deadlines whose requests an operator takes back.
func (g *game) drop(taken func(deadline) bool) {
	g.with(func() { g.ref.deadlines = slices.DeleteFunc(g.ref.deadlines, taken) })
}

func (g *game) transfer(scope, to string, within *durationpb.Duration) {
	if s := g.snapshot(); to != "" && (s == nil || s.scopes[scope].Leader.LeaderID == to) {
		g.drop(func(d deadline) bool { return d.scope == scope && d.soft }) // a transfer to the leader cancels
	}
	g.bounded(deadline{scope: scope, command: fmt.Sprintf("transfer %s --to %q", scope, to), soft: true}, within,
		func(before, _ registry.ScopeStatus) bool {
			return before.Leader.Scope == scope && before.Leader.LeaderID != to
		},
		func(ctx context.Context, id string) error {
			_, err := g.cluster.Registry().Transfer(ctx, &controlpb.TransferRequest{RequestId: id, Scope: scope, ToMember: to, Within: within})
			return err
		})
}

func (g *game) cancel(scope string) {
	if g.command("cancel "+scope, func(ctx context.Context, id string) error {
		_, err := g.cluster.Registry().CancelTransfer(ctx, &controlpb.CancelTransferRequest{RequestId: id, Scope: scope})
		return err
	}) {
		g.drop(func(d deadline) bool { return d.scope == scope })
	}
}

// cordon also drains, if asked to. A drain leaves alone the scopes that nobody else can lead.
func (g *game) cordon(member string, drain bool, within *durationpb.Duration) {
	if !drain {
		within = nil
	}
	g.with(func() { g.ref.cordoned[member] = forever })
	g.bounded(deadline{command: fmt.Sprintf("cordon %s --drain=%t", member, drain), soft: true, drained: member}, within,
		func(before, after registry.ScopeStatus) bool {
			return before.Leader.LeaderID == member && after.Ask != nil
		},
		func(ctx context.Context, id string) error {
			_, err := g.cluster.Registry().Cordon(ctx, &controlpb.CordonRequest{RequestId: id, MemberId: member, Drain: drain, Within: within})
			return err
		})
}

func (g *game) uncordon(member string) {
	g.drop(func(d deadline) bool { return d.drained == member && d.soft })
	g.command("uncordon "+member, func(ctx context.Context, id string) error {
		_, err := g.cluster.Registry().Uncordon(ctx, &controlpb.UncordonRequest{RequestId: id, MemberId: member})
		return err
	})
	g.with(func() {
		g.ref.cordoned[member] = min(g.ref.cordoned[member], g.now())
	})
}

func (g *game) retire(scope string, within *durationpb.Duration) {
	g.bounded(deadline{scope: scope, command: "retire " + scope}, within,
		func(before, _ registry.ScopeStatus) bool { return before.Leader.Scope == scope },
		func(ctx context.Context, id string) error {
			_, err := g.cluster.Registry().RetireScopes(ctx, &controlpb.RetireScopesRequest{RequestId: id, Scopes: []string{scope}, Within: within})
			return err
		})
}

func (g *game) declare(scope string) {
	spec := &controlpb.ScopeSpec{Id: scope}
	switch {
	case scope == leaseScope:
		spec.Kind = "lease"
	case slices.Contains(jobScopes, scope):
		spec.Kind = "job"
	case slices.Contains(shardScopes, scope):
		spec.Labels = map[string]string{"shards": strconv.Itoa(len(shardScopes))}
	}
	g.command("declare "+scope, func(ctx context.Context, id string) error {
		_, err := g.cluster.Registry().DeclareScopes(ctx, &controlpb.DeclareScopesRequest{RequestId: id, Scopes: []*controlpb.ScopeSpec{spec}})
		return err
	})
}

// restartWorker starts a new process of a member while the old one shuts down, as a rolling update does.
func (g *game) restartWorker(i int) {
	if g.closed != nil {
		<-g.closed // a member may have only a few sessions
	}
	g.trace("%s restarts", workerIDs[i])
	g.closed = g.workers[i].close()
	g.workers[i] = g.startWorker(workerIDs[i], g.workers[i].name+"d")
}

// disturb cuts a machine off for a while, suspends a worker, or restarts one or all nodes.
func (g *game) disturb(machine string) {
	lasts, how := upTo(g.rng, 2*core.DefaultTTL), g.rng.IntN(4)
	worker := slices.Index(workerIDs, machine)
	if worker >= 0 {
		machine = g.workers[worker].name
	}
	switch {
	case how == 0 && worker >= 0:
		time.AfterFunc(lasts, g.disturbs(trouble{}, "%s is suspended for %v", machine, lasts))
		g.workers[worker].suspend(lasts)
	case how < 2 && worker < 0 && machine != electorID:
		names := oneOf(g.rng, []string{machine}, []string{"node-1", "node-2", "node-3"})
		time.AfterFunc(lasts, g.disturbs(trouble{}, "%v lose power", names))
		g.cluster.Restart(names...)
	default:
		over := g.disturbs(trouble{}, "%s is cut off", machine)
		oneOf(g.rng, g.cluster.Cut, g.cluster.Mute)(machine)
		time.AfterFunc(lasts, func() { g.cluster.Heal(machine); over() })
	}
}
