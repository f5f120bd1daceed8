package leadershiptest

import (
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core"
)

var errWork = errors.New("the work failed")

// A worker is a process that uses the SDK, with one Run for each group of scopes.
type worker struct {
	*process
	*game
	client *client.Client
	stops  [3]context.CancelFunc // of its runs
}

// startWorker starts a process. Alice has no Prepare, and Carol has a higher priority.
func (g *game) startWorker(member string) *worker {
	w := &worker{game: g, process: newProcess(member, oneOf(g.rng, time.Second, 5*time.Second, 30*time.Second), 0)}
	o := client.Options{MemberID: member, Grace: w.grace}
	if member != "alice" {
		o.Prepare = w.prepare
	}
	w.client = g.Member(o)
	g.with(func() { g.processes = append(g.processes, w.process) })
	for i := range w.stops {
		w.restartRun(i)
	}
	return w
}

// restartRun cancels one of the worker's runs and starts another, whose calls must wait for those of the first.
func (w *worker) restartRun(i int) {
	if w.stops[i] != nil {
		w.stops[i]()
	}
	var ctx context.Context
	ctx, w.stops[i] = context.WithCancel(w.t.Context())
	var priority int32
	if w.member == "carol" {
		priority = 1
	}
	switch i {
	case 0:
		w.run(ctx, []string{billingScope, leaseScope}, func() error {
			return w.client.Run(ctx, []client.Scope{{ID: billingScope, Priority: priority}, {Kind: "lease"}}, w.lead)
		})
	case 1:
		w.run(ctx, jobScopes, func() error { return w.client.Run(ctx, []client.Scope{{Kind: "job"}}, w.lead) })
	default:
		w.running.Go(func() { w.ownShards(ctx) })
	}
}

// campaign tells the referee that the worker campaigns for scopes from now on.
func (w *worker) campaign(scopes []string) {
	w.with(func() {
		for _, scope := range scopes {
			w.campaigns[scope] = time.Now()
		}
	})
}

func (w *worker) run(ctx context.Context, scopes []string, run func() error) {
	w.campaign(scopes)
	w.running.Go(func() {
		if err := run(); err != nil && !errors.Is(err, client.ErrClosed) && ctx.Err() == nil {
			w.t.Errorf("%s a Run of %s ended: %v", stamp(), w.member, err)
		}
	})
}

// stop closes the worker's client in the background. The channel is closed when that is done.
func (w *worker) stop() <-chan struct{} {
	w.with(func() { w.processes = slices.DeleteFunc(w.processes, func(p *process) bool { return p == w.process }) })
	closed := make(chan struct{})
	w.running.Go(func() {
		defer close(closed)
		_ = w.client.Close() // it may be cut off
		w.stops[2]()
	})
	return closed
}

// choices returns the random numbers for one leadership. They do not depend on the order of goroutines.
func (w *worker) choices(t client.Token) *rand.Rand {
	return rand.New(rand.NewPCG(w.seed, t.Fence<<8|uint64(w.member[0])))
}

func (w *worker) enter(ctx context.Context, t client.Token) *call {
	c := &call{process: w.process, scope: t.Scope, fence: t.Fence, ctx: ctx, leads: func() bool { return client.Leading(ctx) == nil }}
	w.trace("%s begins %s under fence %d", w.member, t.Scope, t.Fence)
	w.begin(c)
	return c
}

func (w *worker) leave(c *call) {
	w.trace("%s ends %s under fence %d: %v", w.member, c.scope, c.fence, context.Cause(c.ctx))
	w.end(c)
}

// lead is the function of Run. It ends in every way that a function can.
func (w *worker) lead(ctx context.Context, t client.Token) error {
	c, r := w.enter(ctx, t), w.choices(t)
	defer w.leave(c)
	switch r.IntN(12) {
	case 0:
		pause(ctx, upTo(r, 3*time.Second))
		return nil
	case 1:
		pause(ctx, upTo(r, 3*time.Second))
		return errWork
	case 2:
		pause(ctx, upTo(r, 3*time.Second))
		runtime.Goexit()
	case 3, 4:
		for range 1 + r.IntN(10) {
			if client.Progress(ctx, time.Second) == nil {
				w.with(func() { c.progressBy = time.Now().Add(time.Second) })
			}
			pause(ctx, upTo(r, 900*time.Millisecond))
		}
	}
	<-ctx.Done()
	w.linger(r)
	return nil
}

// linger takes the time that a function needs to stop, which is often more than its Grace.
func (w *worker) linger(r *rand.Rand) {
	pause(w.t.Context(), upTo(r, oneOf(r, 0, time.Second, 10*time.Second, 30*time.Second)))
}

func (w *worker) prepare(ctx context.Context, t client.Token) error {
	r := rand.New(rand.NewPCG(w.choices(t).Uint64(), uint64(time.Now().Unix()))) // a retry may go differently
	w.trace("%s prepares for %s", w.member, t.Scope)
	w.with(func() { w.scopes[t.Scope].preparingAt = time.Now() })
	if r.IntN(10) == 0 {
		pause(ctx, core.MaxPrepare)
		return ctx.Err()
	}
	if pause(ctx, upTo(r, time.Second)); r.IntN(4) == 0 {
		return errWork
	}
	return nil
}

// ownShards runs the set of shards. Declaring them fails while one is being retired, so it tries again.
func (w *worker) ownShards(ctx context.Context) {
	var calls sync.Map // by fence
	on := shards.Callbacks{
		Gained: func(ctx context.Context, _ int, t client.Token) error {
			c := w.enter(ctx, t)
			if w.choices(t).IntN(8) == 0 {
				w.leave(c)
				return errWork
			}
			calls.Store(t.Fence, c)
			return nil
		},
		Lost: func(_ context.Context, _ int, t client.Token) {
			c, _ := calls.LoadAndDelete(t.Fence)
			w.linger(w.choices(t))
			w.leave(c.(*call))
		},
	}
	for ; ctx.Err() == nil; pause(ctx, slack/2) {
		w.campaign(shardScopes)
		if set, err := shards.Open(ctx, w.client, "orders", len(shardScopes)); err == nil {
			_ = set.Run(ctx, on)
		}
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

func upTo(r *rand.Rand, most time.Duration) time.Duration {
	return time.Duration(r.Int64N(int64(most) + 1))
}
