package swarm

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	withStubborn feature = "stubborn"  // functions may ignore their contexts for minutes
	withLongStop feature = "long-stop" // some of them do so until that is critical
	withForce    feature = "force"     // an operator gives deadlines, and cancels handovers
)

const (
	// stubbornStorm is the time in which calls, faults and commands begin.
	stubbornStorm = 90 * time.Second
	stubbornJob   = jobPrefix + "export"
)

var (
	declaredLocks    = []string{"billing/declared-0", "billing/declared-1"}
	stubbornLocks    = append([]string{"billing/account-0", "billing/account-1"}, declaredLocks...)
	stubbornServices = []string{"billing/eu", "billing/us"}
)

func drawStubborn(r *rand.Rand) mix {
	m := mix{ttl: oneOf(r, 8*time.Second, 15*time.Second), features: []feature{withStubborn}}
	m.draw(r, []chance{
		{inDirectMode, 60, ""}, {withPooler, 30, inDirectMode}, {withDistance, 30, ""}, {withLongStop, 25, ""},
		{withShards, 40, ""}, {withUnruly, 30, ""}, {withPrepare, 40, ""}, {withDrains, 50, ""},
		{withDeployments, 40, ""}, {withOperator, 50, ""}, {withForce, 40, ""},
		{withKills, 15, ""}, {withCuts, 15, ""}, {withPauses, 10, ""}, {withBlips, 25, ""}, {withQuickRestarts, 25, ""}, {withOutages, 10, ""}, {withRestarts, 10, ""},
	})
	return m
}

// drawDelay returns for how long a stubborn function ignores its context.
func (t *tenure) drawDelay(r *rand.Rand) time.Duration {
	if w := t.by.w; w.has(withLongStop) && w.now() < stubbornStorm && r.IntN(3) == 0 {
		return criticalAfter + within(r, time.Minute, 90*time.Second)
	}
	return oneOf(r, upTo(r, time.Second), within(r, 25*time.Second, time.Minute), within(r, time.Minute, 150*time.Second))
}

// playStubborn starts one process, which gets every scope, and then two that wait for them. Few seeds have a fault that could excuse
// an overlap.
func (w *world) playStubborn(r *rand.Rand) {
	tool := w.newProc(w.ctx, r, operatorID, operatorID)
	c := tool.open()
	defer c.Close()
	w.command("declare", func(ctx context.Context, id string) error {
		request := &controlpb.DeclareScopesRequest{RequestId: id, Scopes: []*controlpb.ScopeSpec{{Id: declaredLocks[0]}, {Id: declaredLocks[1]}}}
		for _, scope := range stubbornServices {
			request.Scopes = append(request.Scopes, &controlpb.ScopeSpec{Id: scope, Kind: "region"})
		}
		_, err := controlpb.NewLeadershipRegistryServiceClient(c).DeclareScopes(ctx, request)
		return err
	})
	for n := range 3 {
		w.startDaemon(r, time.Duration(n)*within(r, 2*time.Second, 15*time.Second), "billing", numbered("billing", n), (*proc).holdEverything)
	}
	w.running.Go(func() { w.watchStatus(c) })
	w.repeat(stubbornStorm, fork(r), w.registry.disturb, withBlips, withQuickRestarts, withOutages, withRestarts)
	w.repeat(stubbornStorm, fork(r), w.disturbProcess, withKills, withPauses, withCuts, withDeployments)
	w.repeat(stubbornStorm, fork(r), w.operate, withOperator)
	w.repeat(stubbornStorm, fork(r), func(r *rand.Rand, _ feature) { w.force(r, tool, c) }, withForce)
	time.Sleep(stubbornStorm)
	w.disturbing.Wait()
	w.awaitStops()
	w.finish()
}

// awaitStops returns when the functions that have been told to stop by now have returned, and their successors are due.
func (w *world) awaitStops() {
	for from, stopping := w.now(), true; stopping; time.Sleep(time.Second) {
		w.with(func() {
			stopping = slices.ContainsFunc(w.stopping(), func(t *tenure) bool { return t.told <= from })
		})
	}
	time.Sleep(w.recovery() + time.Second)
}

// stopping returns the functions of live processes that have been told to stop, and have not returned. mu is held.
func (h *history) stopping() (all []*tenure) {
	for _, tenures := range h.tenures {
		for _, t := range tenures {
			if t.told != forever && t.to == forever && !t.by.dead.Load() {
				all = append(all, t)
			}
		}
	}
	slices.SortFunc(all, func(a, b *tenure) int { return cmp.Compare(a.fence, b.fence) })
	return all
}

// holdEverything is the main function of a process that uses one client for locks, a job, services and shards.
func (p *proc) holdEverything() {
	c := p.open()
	if c == nil {
		return
	}
	defer c.Close()
	var parts sync.WaitGroup
	defer parts.Wait()
	for _, scope := range append([]string{stubbornJob}, stubbornLocks...) {
		r := fork(p.r)
		parts.Go(func() {
			for n := 0; p.ctx.Err() == nil && p.w.now() < stubbornStorm; n++ {
				k := task{lock: scope != stubbornJob, takes: within(r, time.Second, 40*time.Second)}
				if k.Scope = (client.Scope{ID: scope, Priority: r.Int32N(3)}); !k.lock {
					k.Key, k.MaxRunTime = numbered(p.name, n), oneOf(r, 0, within(r, time.Second, 40*time.Second))
				}
				p.holdStubbornly(c, k, r)
				pause(p.ctx, upTo(r, oneOf(r, 0, 10*time.Second)))
			}
		})
	}
	if p.w.has(withShards) {
		parts.Go(func() { p.ownStubbornly(c) })
	}
	priority := oneOf[int32](p.r, 0, 0, 1)
	scopes := oneOf(p.r,
		[]client.Scope{{Kind: "region", Priority: priority}},
		[]client.Scope{{ID: stubbornServices[0], Priority: priority}, {ID: stubbornServices[1], Priority: priority}})
	p.w.with(func() { p.drains = p.w.has(withDrains) })
	p.campaigns(stubbornServices, func() error {
		if p.drains {
			return c.RunAndDrain(p.ctx, scopes, 10*time.Second, p.lead)
		}
		return c.Run(p.ctx, scopes, p.lead)
	})
}

// holdStubbornly makes one call of a lock or a job. Its caller may cancel it while the function runs.
func (p *proc) holdStubbornly(c *client.Client, k task, r *rand.Rand) {
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	w, waiting := p.w, &campaign{span{p.w.now(), forever}, []string{k.Scope.ID}, p}
	stopWaiting := func() { w.with(func() { waiting.to = min(waiting.to, w.now()) }) }
	w.with(func() { w.campaigns = append(w.campaigns, waiting) })
	defer context.AfterFunc(ctx, stopWaiting)()
	var mustFail, mayFail bool
	ran, err := k.callWith(ctx, c, func(ctx context.Context, token client.Token) error {
		stopWaiting()
		t := p.enter(ctx, token)
		defer t.leave()
		w.with(func() { t.belongsTo(k) })
		if r.IntN(4) == 0 {
			defer time.AfterFunc(upTo(r, k.takes), cancel).Stop()
		}
		done := t.work(k.takes)
		if !done {
			t.useMargin()
			t.windDown(r)
		}
		w.with(func() {
			replaced := slices.ContainsFunc(w.tenures[t.scope], func(o *tenure) bool { return o.fence > t.fence && o.from < w.now()-reportLag })
			mustFail, mayFail = k.lock && replaced || !k.lock && !done, !k.lock || w.mayBeReplaced(t)
		})
		return nil // the SDK must tell whether the work counts
	})
	w.with(func() {
		switch {
		case !ran && p.ctx.Err() == nil:
			w.breach(ruleTrue, k.Scope.ID, "the call of %s returns without its function: %v", p, err)
		case ran && !p.dead.Load() && (err == nil && mustFail || err != nil && !mayFail):
			w.breach(ruleTrue, k.Scope.ID, "the function of %s has returned nil, and its call %v", p, err)
		}
	})
}

func (p *proc) ownStubbornly(c *client.Client) {
	var set *shards.Set
	if p.insist("shards.Open", func() (err error) { set, err = shards.Open(p.ctx, c, workerID, 3); return err }) {
		if err := set.RunAndDrain(p.ctx, 20*time.Second, (&owner{proc: p}).callbacks()); err != nil && p.ctx.Err() == nil {
			p.w.with(func() { p.w.breach(ruleExits, p.name, "the set's Run has returned: %v", err) })
		}
	}
}

// force gives a deadline to the latest leader of a scope, or cancels its handover.
func (w *world) force(r *rand.Rand, tool *proc, c *client.Client) {
	service, scope := controlpb.NewLeadershipRegistryServiceClient(c), oneOf(r, slices.Concat(stubbornLocks, stubbornServices, []string{stubbornJob})...)
	if r.IntN(3) == 0 {
		defer w.disturbs(trouble{of: tool}, "the handover of %s is cancelled", scope)()
		w.command("cancel "+scope, func(ctx context.Context, id string) error {
			_, err := service.CancelTransfer(ctx, &controlpb.CancelTransferRequest{RequestId: id, Scope: scope})
			return err
		})
		return
	}
	limit := oneOf(r, 0, upTo(r, time.Minute))
	e := &eviction{scope: scope, due: w.now() + limit}
	w.with(func() {
		if all := w.tenures[scope]; len(all) > 0 {
			e.lastFence, w.evictions = all[len(all)-1].fence, append(w.evictions, e)
		}
	})
	if e.lastFence != 0 {
		w.command(fmt.Sprint("transfer ", scope, " --within ", limit), func(ctx context.Context, id string) error {
			_, err := service.Transfer(ctx, &controlpb.TransferRequest{RequestId: id, Scope: scope, FenceToken: e.lastFence, Within: durationpb.New(limit)})
			return err
		})
	}
}
