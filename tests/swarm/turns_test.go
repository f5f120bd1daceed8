package swarm

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	ruleJobOrder  rule = "the waiters of a job go by priority, and then by arrival"
	ruleLockOrder rule = "the locks of one process go by priority, and then by arrival"
	ruleTaken     rule = "a waiter gets its run soon, despite dead waiters, drains and locks"
	ruleTry       rule = "a call that must not wait runs if its scope is free, and otherwise gets ErrBusy at once"
)

// longestPoll is how long a waiter in direct mode may need to notice a change.
const longestPoll = 4 * time.Second

func drawTurns(r *rand.Rand) mix {
	m := mix{ttl: meshrun.DefaultTTL}
	m.draw(r, []chance{{inDirectMode, 60, ""}, {withDefaultTTL, 50, inDirectMode}, {withPooler, 40, inDirectMode}, {withDistance, 30, ""}, {withKills, 60, ""}})
	return m
}

// playTurns lets jobs and locks meet each obstacle that the manual names. The registry stays healthy, so the order is exact.
func (w *world) playTurns(r *rand.Rand) {
	rounds := []func(*rand.Rand){w.queueJobs, w.queueLocks, w.tryEachObstacle, w.drainRun, w.passLocksAround}
	for _, i := range r.Perm(len(rounds)) {
		rounds[i](r)
	}
	w.finish()
}

// A taker is a process whose calls the world makes.
type taker struct {
	*proc
	*client.Client
}

// newTaker starts a process. Half of them have a session from an earlier call. The caller must close it.
func (w *world) newTaker(r *rand.Rand, name string) taker {
	p := w.newProc(w.ctx, r, "billing", name)
	t := taker{p, p.open()}
	if r.IntN(2) == 0 {
		t.do(lockOf("billing/"+name, 0))
	}
	return t
}

func (t taker) do(k task) { t.runJob(t.Client, k) }

func lockOf(scope string, takes time.Duration) task {
	return task{Job: client.Job{Scope: client.Scope{ID: scope}}, lock: true, takes: takes, timeout: time.Minute}
}

// jobOf returns a task with a timeout that the SDK does not know of, so it can get the long lease.
func jobOf(scope, key string, takes time.Duration) task {
	return task{Job: client.Job{Scope: client.Scope{ID: scope}, Key: key}, takes: takes, timeout: time.Minute}
}

// judgeCalls passes the calls of a scope, in the order of their arrival, while mu is held.
func (h *history) judgeCalls(scope string, judge func([]*jobCall)) {
	h.with(func() {
		judge(slices.DeleteFunc(slices.Clone(h.calls), func(j *jobCall) bool { return j.job.Scope.ID != scope }))
	})
}

// drawPriorities returns priorities with which no waiter is overtaken more often than ruleInTurn tolerates.
func drawPriorities(r *rand.Rand, waiters int) []int32 {
	all := make([]int32, waiters)
	all[r.IntN(waiters)], all[1+r.IntN(waiters-1)] = 1, 1+r.Int32N(2)
	return all
}

// queueJobs lines processes up behind a run that outlasts a ticket. One of them may die there.
func (w *world) queueJobs(r *rand.Rand) {
	const scope, waiters = jobPrefix + "line", 4
	var takers []taker
	for n := range 1 + waiters {
		takers = append(takers, w.newTaker(r, numbered("importer", n)))
		defer takers[n].Close()
	}
	var calls sync.WaitGroup
	for n, priority := range append([]int32{0}, drawPriorities(r, waiters)...) {
		k := jobOf(scope, numbered("file", n), upTo(r, time.Second))
		if k.Scope.Priority, k.Attempts, k.fails = priority, r.IntN(2), r.IntN(3) == 0; n == 0 {
			k.takes = within(r, 12*time.Second, 14*time.Second)
		}
		calls.Go(func() { takers[n].do(k) })
		time.Sleep(1500 * time.Millisecond)
	}
	delay := time.Duration(0)
	if w.has(withKills) {
		time.Sleep(upTo(r, 4*time.Second))
		oneOf(r, takers[1:]...).crash()
		delay = max(w.ttl, runqueue.TicketLife)
	}
	calls.Wait()
	w.judgeCalls(scope, func(all []*jobCall) {
		w.judgeLine(ruleJobOrder, all[1:])
		for _, j := range all[1:] {
			freeAt := all[0].work.to + delay
			for _, earlier := range all {
				if earlier.work.from < j.work.from {
					freeAt = max(freeAt, earlier.work.to)
				}
			}
			w.judgeTaken(j, freeAt)
		}
	})
}

// queueLocks lines the goroutines of one process up behind a lock. One of them gives up.
func (w *world) queueLocks(r *rand.Rand) {
	const scope, waiters = "billing/line", 6
	t, impatient := w.newTaker(r, "teller"), 1+r.IntN(waiters)
	defer t.Close()
	var calls sync.WaitGroup
	for n, priority := range append([]int32{0}, drawPriorities(r, waiters)...) {
		k := lockOf(scope, within(r, 200*time.Millisecond, 700*time.Millisecond))
		if k.Scope.Priority, k.fails = priority, r.IntN(3) == 0; n == impatient {
			k.timeout = within(r, 1, time.Second)
		}
		calls.Go(func() { t.do(k) })
		time.Sleep(10 * time.Millisecond)
	}
	calls.Wait()
	w.judgeCalls(scope, func(all []*jobCall) { w.judgeLine(ruleLockOrder, all[1:]) })
}

// judgeLine checks the order of calls that have all waited together. mu is held.
func (h *history) judgeLine(order rule, waiters []*jobCall) {
	for i, a := range waiters {
		for _, b := range waiters[i+1:] {
			if pa, pb := a.job.Scope.Priority, b.job.Scope.Priority; a.runs > 0 && b.runs > 0 && (b.work.from < a.work.from) != (pb > pa) {
				h.breach(order, a.job.Scope.ID, "%s with priority %d ran %v, and the later %s with priority %d ran %v", a.key, pa, a.work, b.key, pb, b.work)
			}
		}
	}
}

// judgeTaken checks that a live caller ran soon after nothing was in its way any more. mu is held.
func (h *history) judgeTaken(j *jobCall, freeAt time.Duration) {
	due := freeAt + j.by.needs() + time.Second
	if h.has(inDirectMode) {
		due += longestPoll
	}
	if j.by.diedAt == 0 && (j.runs == 0 || j.work.from > due) {
		h.breach(ruleTaken, j.job.Scope.ID, "%s waited %v, but had to run by %.3f", j.by, j.waiting(), due.Seconds())
	}
}

// tryEachObstacle tries a lock and a job on a scope that is free, held or cordoned.
func (w *world) tryEachObstacle(r *rand.Rand) {
	const scope = jobPrefix + "try"
	t, other := w.newTaker(r, "trier"), w.newTaker(r, "holder")
	defer t.Close()
	defer other.Close()
	try := func(want error) {
		time.Sleep(time.Second)
		for _, k := range []task{lockOf(scope, 0), jobOf(scope, numbered("at", int(w.now().Milliseconds())), 0)} {
			k.Scope.NoWait, k.timeout = true, t.needs()
			t.do(k)
			w.judgeCalls(scope, func(all []*jobCall) { w.judgeTry(all[len(all)-1], want) })
		}
	}
	hold := func(by taker) func() {
		var call sync.WaitGroup
		call.Go(func() { by.do(lockOf(scope, 2*time.Second+2*t.needs())) })
		return call.Wait
	}
	obstacles := []func() (remove func()){
		func() func() { return hold(t) },
		func() func() { return hold(other) },
		func() func() { return w.cordonProcess(r, t.proc, false) },
		func() func() { return w.cordonScope(r, scope) },
	}
	try(nil)
	for _, i := range r.Perm(len(obstacles)) {
		remove := obstacles[i]()
		try(client.ErrBusy)
		remove()
		try(nil)
	}
}

// judgeTry needs mu.
func (h *history) judgeTry(j *jobCall, want error) {
	if !errors.Is(j.answer, want) || j.saysRan != (want == nil) {
		h.breach(ruleTry, j.job.Scope.ID, "%s tried %s %v and got %v, want %v", j.by, j.key, j.span, j.answer, want)
	}
}

// drainRun drains a process in the middle of a run, which a waiter must then repeat.
func (w *world) drainRun(r *rand.Rand) {
	const scope = jobPrefix + "drain"
	drained, waiter := w.newTaker(r, "drained"), w.newTaker(r, "substitute")
	defer drained.Close()
	defer waiter.Close()
	var calls sync.WaitGroup
	calls.Go(func() { drained.do(jobOf(scope, "report", longestWork)) })
	time.Sleep(drained.needs())
	calls.Go(func() { waiter.do(jobOf(scope, "report", 0)) })
	time.Sleep(upTo(r, 3*time.Second))
	defer w.cordonProcess(r, drained.proc, true)()
	askedBy := w.now() + longestPoll
	calls.Wait()
	w.judgeCalls(scope, func(all []*jobCall) { w.judgeTaken(all[1], askedBy) })
}

// passLocksAround starts a job on a scope that is never vacant, because a lock always waits for it.
func (w *world) passLocksAround(r *rand.Rand) {
	const scope, holds = jobPrefix + "shared", time.Second
	t := w.newTaker(r, "auditor")
	defer t.Close()
	t.do(jobOf(scope, "first", 0))
	ctx, stop := context.WithCancel(w.ctx)
	var lockers sync.WaitGroup
	for n := range 2 {
		locker := w.newTaker(r, numbered("locker", n))
		lockers.Go(func() {
			defer locker.Close()
			for ctx.Err() == nil {
				err := locker.Lock(ctx, client.Scope{ID: scope}, func(ctx context.Context, token client.Token) error {
					held := locker.enter(ctx, token)
					defer held.leave()
					w.with(func() { held.lock = true })
					held.work(holds)
					return nil
				})
				if err != nil && ctx.Err() == nil {
					w.with(func() { w.breach(ruleTrue, scope, "the lock of %s fails without a fault: %v", locker.proc, err) })
					return
				}
			}
		})
	}
	time.Sleep(2 * holds)
	t.do(jobOf(scope, "second", 0))
	stop()
	lockers.Wait()
	// The waiter sees two elections, and then joins the line behind both lockers.
	w.judgeCalls(scope, func(all []*jobCall) { w.judgeTaken(all[1], all[1].from+2*longestPoll+2*holds) })
}

func (w *world) cordonProcess(r *rand.Rand, p *proc, drain bool) (lift func()) {
	return w.cordonUntilLifted(r, p.name, func(ctx context.Context, c *client.Client, id string, on bool) (err error) {
		if service := controlpb.NewLeadershipPlacementServiceClient(c); on {
			_, err = service.CordonProcess(ctx, &controlpb.CordonProcessRequest{RequestId: id, MemberId: p.member, Process: p.knownAs, Drain: drain})
		} else {
			_, err = service.UncordonProcess(ctx, &controlpb.UncordonProcessRequest{RequestId: id, MemberId: p.member, Process: p.knownAs})
		}
		return err
	})
}

func (w *world) cordonScope(r *rand.Rand, scope string) (lift func()) {
	return w.cordonUntilLifted(r, scope, func(ctx context.Context, c *client.Client, id string, on bool) (err error) {
		if service := controlpb.NewLeadershipScopeCordonServiceClient(c); on {
			_, err = service.CordonScopes(ctx, &controlpb.CordonScopesRequest{RequestId: id, Scopes: []string{scope}})
		} else {
			_, err = service.UncordonScopes(ctx, &controlpb.UncordonScopesRequest{RequestId: id, Scopes: []string{scope}})
		}
		return err
	})
}

func (w *world) cordonUntilLifted(r *rand.Rand, what string, set func(ctx context.Context, c *client.Client, id string, on bool) error) (lift func()) {
	tool := w.newProc(w.ctx, r, operatorID, operatorID)
	c, over := tool.open(), w.disturbs(trouble{of: tool}, "%s is cordoned", what)
	w.command("cordon "+what, func(ctx context.Context, id string) error { return set(ctx, c, id, true) })
	return func() {
		defer c.Close()
		defer over()
		w.command("uncordon "+what, func(ctx context.Context, id string) error { return set(ctx, c, id, false) })
	}
}
