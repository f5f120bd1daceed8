package leadershiptest

import (
	"context"
	cryptorand "crypto/rand"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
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

// TestOperators runs random operator commands and faults against processes whose functions are slow,
// fail or get stuck. The referee checks its rules throughout.
func TestOperators(t *testing.T) {
	seeds := uint64(20)
	if testing.Short() {
		seeds = 4
	}
	if os.Getenv("LEADERSHIP_CHAOS") != "" {
		seeds = 100
	}
	forSeeds(t, seeds, operate)
}

// A game is one seed of TestOperators.
type game struct {
	*Cluster
	*referee
	t       *testing.T
	seed    uint64
	rng     *rand.Rand // for the goroutine of the test
	workers []*worker
	closing <-chan struct{} // of the worker that was restarted last
	focus   string          // the scope of the latest command
	running sync.WaitGroup
}

func operate(t *testing.T, seed uint64) {
	g := &game{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), referee: newReferee(allScopes...), focus: billingScope}
	g.Cluster = Start(t, Options{Latency: time.Millisecond + upTo(g.rng, 4*time.Millisecond)})
	t.Cleanup(g.running.Wait)
	for _, scope := range jobScopes {
		g.declare(scope)
	}
	g.running.Go(func() { g.elect(electorID) })
	time.Sleep(retryPeriod)
	for _, id := range workerIDs {
		g.workers = append(g.workers, g.startWorker(id))
	}
	g.running.Go(func() {
		for ; t.Context().Err() == nil; pause(t.Context(), lookEvery) {
			g.look(g.snapshot())
		}
	})
	for step := 0; step < 70 && !g.broken(); step++ {
		time.Sleep(upTo(g.rng, oneOf(g.rng, 20*time.Millisecond, time.Second, 3*time.Second)))
		g.step()
	}
	for _, member := range memberIDs {
		g.uncordon(member)
	}
	time.Sleep(2 * recovery) // for the last deadlines
	g.with(func() {
		for broken, how := range g.breaches {
			t.Errorf("broken rule: %s\n%s", broken, how)
		}
	})
}

func (g *game) broken() (broken bool) {
	g.with(func() { broken = len(g.breaches) > 0 })
	return broken
}

func (g *game) trace(format string, args ...any) {
	fmt.Fprintln(g.t.Output(), stamp(), fmt.Sprintf(format, args...))
}

// snapshot reads the registrar's copy of the registry. It returns nil if there is no registrar.
func (g *game) snapshot() (s *snapshot) {
	name := g.Registrar()
	for _, n := range g.nodes {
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

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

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
		g.disturb(oneOf(g.rng, member, oneOf(g.rng, g.nodes...).Name))
	}
}

// impatiently gives a command, and sometimes repeats it before it can have finished.
func (g *game) impatiently(command func()) {
	if command(); g.rng.IntN(3) == 0 {
		time.Sleep(slack + upTo(g.rng, time.Second))
		command()
	}
}

// command makes an operator's call. A refusal is a valid answer to a random command, but an
// answer must come.
func (g *game) command(text string, call func(ctx context.Context, id string) error) (accepted bool) {
	ctx, cancel := context.WithTimeout(g.t.Context(), time.Minute)
	defer cancel()
	id := cryptorand.Text()
	err := call(ctx, id)
	for ; status.Code(err) == codes.Unavailable && ctx.Err() == nil; err = call(ctx, id) {
		time.Sleep(slack)
	}
	g.trace("%s: %v", text, err)
	if ctx.Err() != nil {
		g.t.Fatalf("%s got no answer in a minute", text)
	}
	return err == nil
}

// bounded makes an operator's call with a time limit. If the call is accepted, the limit is a deadline
// for each leadership that it applies to. applies is given the scope before and after the call.
func (g *game) bounded(d deadline, within *durationpb.Duration, applies func(before, after registry.ScopeStatus) bool, call func(ctx context.Context, id string) error) {
	if within != nil {
		d.within = within.AsDuration()
		d.command += fmt.Sprint(" --within ", d.within)
	}
	before, began := g.snapshot(), time.Now()
	accepted := g.command(d.command, call)
	after := g.snapshot()
	if !accepted || within == nil || before == nil || after == nil {
		return
	}
	d.from, d.soft = time.Now(), d.soft && d.within > 0
	g.with(func() {
		for scope, s := range before.scopes {
			if !s.Led || !applies(s, after.scopes[scope]) {
				continue
			}
			if h := g.scopes[scope]; !h.preparingAt.Before(began.Add(-lookEvery)) || g.anyRests(scope, s.Leader.Fence) {
				h.preparingAt = d.from // the successor may have declined while the answer was on its way
			}
			d.scope, d.fence = scope, s.Leader.Fence
			g.deadlines = append(g.deadlines, d)
		}
	})
}

// drop forgets deadlines whose requests an operator takes back.
func (g *game) drop(taken func(deadline) bool) {
	g.with(func() { g.deadlines = slices.DeleteFunc(g.deadlines, taken) })
}

func (g *game) transfer(scope, to string, within *durationpb.Duration) {
	if s := g.snapshot(); to != "" && (s == nil || s.scopes[scope].Leader.LeaderID == to) {
		g.drop(func(d deadline) bool { return d.scope == scope && d.soft }) // a transfer to the leader cancels
	}
	g.bounded(deadline{command: fmt.Sprintf("transfer %s --to %q", scope, to), soft: true}, within,
		func(before, _ registry.ScopeStatus) bool {
			return before.Leader.Scope == scope && before.Leader.LeaderID != to
		},
		func(ctx context.Context, id string) error {
			_, err := g.Registry().Transfer(ctx, &controlpb.TransferRequest{RequestId: id, Scope: scope, ToMember: to, Within: within})
			return err
		})
}

func (g *game) cancel(scope string) {
	if g.command("cancel "+scope, func(ctx context.Context, id string) error {
		_, err := g.Registry().CancelTransfer(ctx, &controlpb.CancelTransferRequest{RequestId: id, Scope: scope})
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
	g.with(func() { g.cordoned[member] = time.Now().Add(time.Hour) })
	g.bounded(deadline{command: fmt.Sprintf("cordon %s --drain=%t", member, drain), soft: true, drained: member}, within,
		func(before, after registry.ScopeStatus) bool {
			return before.Leader.LeaderID == member && after.Ask != nil
		},
		func(ctx context.Context, id string) error {
			_, err := g.Registry().Cordon(ctx, &controlpb.CordonRequest{RequestId: id, MemberId: member, Drain: drain, Within: within})
			return err
		})
}

func (g *game) uncordon(member string) {
	g.drop(func(d deadline) bool { return d.drained == member && d.soft })
	g.command("uncordon "+member, func(ctx context.Context, id string) error {
		_, err := g.Registry().Uncordon(ctx, &controlpb.UncordonRequest{RequestId: id, MemberId: member})
		return err
	})
	g.with(func() {
		if g.cordoned[member].After(time.Now()) {
			g.cordoned[member] = time.Now()
		}
	})
}

func (g *game) retire(scope string, within *durationpb.Duration) {
	g.bounded(deadline{command: "retire " + scope}, within,
		func(before, _ registry.ScopeStatus) bool { return before.Leader.Scope == scope },
		func(ctx context.Context, id string) error {
			_, err := g.Registry().RetireScopes(ctx, &controlpb.RetireScopesRequest{RequestId: id, Scopes: []string{scope}, Within: within})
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
		_, err := g.Registry().DeclareScopes(ctx, &controlpb.DeclareScopesRequest{RequestId: id, Scopes: []*controlpb.ScopeSpec{spec}})
		return err
	})
}

// restartWorker starts a new process of a member while the old one shuts down, as a rolling update does.
func (g *game) restartWorker(i int) {
	if g.closing != nil {
		<-g.closing // a member may have only a few sessions
	}
	g.trace("%s restarts", workerIDs[i])
	g.closing = g.workers[i].stop()
	g.workers[i] = g.startWorker(workerIDs[i])
}

// disturb cuts a machine off for a while, suspends a worker, or restarts one or all nodes.
func (g *game) disturb(machine string) {
	lasts, how := upTo(g.rng, 2*core.DefaultTTL), g.rng.IntN(4)
	g.fault(lasts)
	switch {
	case how == 0 && slices.Contains(workerIDs, machine):
		g.trace("%s is suspended for %v", machine, lasts)
		g.Suspend(machine, lasts)
	case how < 2 && !slices.Contains(memberIDs, machine):
		names := oneOf(g.rng, []string{machine}, []string{"node-1", "node-2", "node-3"})
		g.trace("%v lose power", names)
		g.Restart(names...)
	default:
		g.trace("%s is cut off for %v", machine, lasts)
		oneOf(g.rng, g.Cut, g.Mute)(machine)
		time.AfterFunc(lasts, func() { g.Heal(machine) })
	}
}
