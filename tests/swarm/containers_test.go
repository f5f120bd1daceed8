package swarm

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
	"github.com/omnirelay/leadership/core"
)

// startsWithin is how long a start may take to run a job whose lease is over.
const startsWithin = 10 * time.Second

// A platform starts one job in containers, as Cloud Run or a CI system does. No copy is long-lived, every start has a new
// machine, and nothing outlives a container to report its death.
type platform struct {
	*world
	r        *rand.Rand
	patience time.Duration // after which a container that still waits is killed
	ahead    time.Duration // the clocks of new machines
	starts   int
	release  int // names the key
}

func drawContainers(r *rand.Rand) mix {
	m := mix{ttl: meshrun.DefaultTTL, features: []feature{inDirectMode, withDefaultTTL, withOncePer}}
	m.features = append(m.features, oneOf(r, withKeys, withPeriods))
	m.draw(r, []chance{
		{withMeshRun, 60, ""}, {withNoWait, 40, ""}, {withPooler, 30, ""}, {withDistance, 30, ""}, {withSkew, 50, ""},
		{withStoreSteps, 50, ""}, {withHostSteps, 70, withKeys},
	})
	return m
}

func (w *world) playContainers(r *rand.Rand) {
	f := &platform{world: w, r: r, patience: oneOf(r, 15*time.Second, 15*time.Second, 65*time.Second)}
	accidents := []func(){f.killRunner, f.killWaiter, f.cutRunner, f.stepAllClocks}
	for _, i := range r.Perm(len(accidents)) {
		f.release++
		accidents[i]()
		f.release++
		f.start(time.Second, w.has(withNoWait))
		w.running.Wait()
		time.Sleep(time.Minute)
	}
	w.finish()
	w.judgeTrail(w.readTrail(r))
	w.with(w.judgeStarts)
}

// start starts a container. Its timer fires at least 5 s before the end of a period, so it does not wait for the next.
func (f *platform) start(takes time.Duration, noWait bool) *proc {
	k := task{Job: client.Job{Scope: client.Scope{ID: jobPrefix + "report", NoWait: noWait}, Key: fmt.Sprint("v", f.release)}, takes: takes}
	if f.has(withPeriods) {
		k.Key, k.Period.Duration = "", time.Minute
		if time.Now().Second() >= 54 {
			time.Sleep(7 * time.Second)
		}
	}
	f.starts++
	p := f.newProc(f.ctx, f.r, "report", numbered("report", f.starts))
	p.clock.Step(f.ahead)
	p.start(0, func(p *proc) {
		defer time.AfterFunc(f.patience, func() {
			if !f.hasRun(p) {
				p.crash()
			}
		}).Stop()
		p.runAndExit(k)
	})
	return p
}

func (f *platform) hasRun(p *proc) (has bool) {
	f.with(func() { has = slices.ContainsFunc(f.calls, func(j *jobCall) bool { return j.by == p && j.runs > 0 }) })
	return has
}

// startRunner starts a container, and gives its work the time to begin.
func (f *platform) startRunner(takes time.Duration) *proc {
	defer time.Sleep(startsWithin)
	return f.start(takes, false)
}

// killRunner returns when the dead run's lease is over. Some starts come too early, or nobody looks for a day.
func (f *platform) killRunner() {
	runner := f.startRunner(time.Minute)
	correct := f.stepOneClock(runner)
	time.Sleep(upTo(f.r, 10*time.Second))
	runner.crash()
	over := f.now() + core.DirectJobTTL*21/20
	for range f.r.IntN(3) {
		time.Sleep(upTo(f.r, time.Minute))
		f.start(time.Second, f.has(withNoWait))
	}
	f.running.Wait()
	time.Sleep(over - f.now() + correct() + oneOf(f.r, 0, 0, 24*time.Hour))
}

// killWaiter kills containers that wait behind a run.
func (f *platform) killWaiter() {
	runner := f.startRunner(startsWithin + 30*time.Second)
	f.release += f.r.IntN(2)
	for range 1 + f.r.IntN(2) {
		waiter := f.start(time.Second, false)
		time.Sleep(upTo(f.r, 6*time.Second))
		waiter.crash()
	}
	<-runner.exited
	time.Sleep(oneOf(f.r, 0, time.Minute))
}

// cutRunner keeps a run from the store for a part of its lease. One wrong clock must not let a newcomer in.
func (f *platform) cutRunner() {
	runner := f.startRunner(startsWithin + time.Minute)
	early := f.r.IntN(2) == 0 // the last renewal carries the wrong time
	if early {
		defer f.stepOneClock(runner)()
	}
	time.Sleep(f.ttl)
	over := f.disturbs(trouble{of: runner, brief: true}, "%s is cut off", runner)
	if runner.sever(true); !early {
		defer f.stepOneClock(runner)()
	}
	f.start(time.Second, f.has(withNoWait))
	time.Sleep(within(f.r, 15*time.Second, 30*time.Second))
	runner.sever(false)
	over()
	f.running.Wait()
}

// stepAllClocks must not end the lease of a run that reaches the store.
func (f *platform) stepAllClocks() {
	f.startRunner(startsWithin + 25*time.Second)
	if f.has(withStoreSteps) {
		defer f.step("the store", time.Hour, f.stepStore)()
	}
	if f.has(withHostSteps) {
		defer f.step("new machines", time.Hour, f.stepMachines)()
	}
	f.start(time.Second, f.has(withNoWait))
	f.running.Wait()
}

func (f *platform) stepMachines(d time.Duration) { f.ahead += d }
func (f *platform) stepStore(d time.Duration)    { f.registry.(*storeBackend).store.StepClock(d) }

// stepOneClock may make one clock wrong by more than a lease. correct undoes that, and returns the size of the error.
func (f *platform) stepOneClock(runner *proc) (correct func() time.Duration) {
	by := time.Duration(oneOf(f.r, -1, 1, 1)) * within(f.r, 2*core.DirectJobTTL, time.Hour)
	switch n := f.r.IntN(4); {
	case n == 0 && f.has(withHostSteps):
		return f.step(runner.name, -by, runner.clock.Step)
	case n == 1 && f.has(withHostSteps):
		return f.step("new machines", by, f.stepMachines)
	case f.has(withStoreSteps):
		return f.step("the store", by, f.stepStore)
	}
	return func() time.Duration { return 0 }
}

func (f *platform) step(whose string, by time.Duration, step func(time.Duration)) (correct func() time.Duration) {
	wrong := &wrongClock{span{f.now(), forever}, by.Abs()}
	f.with(func() {
		f.wrongClocks = append(f.wrongClocks, wrong)
		f.note("! the clock of %s steps by %v", whose, by.Round(time.Second))
	})
	step(by)
	return func() time.Duration {
		step(-by)
		f.with(func() { wrong.to = f.now(); f.note("! the clock of %s is corrected", whose) })
		return wrong.by
	}
}

// judgeStarts checks that only a run or its lease kept a start from running. A kill excuses nothing else. mu is held.
func (h *history) judgeStarts() {
	for _, j := range h.calls {
		first := span{j.from, min(j.from+startsWithin, j.to)}
		blocked := slices.ContainsFunc(h.calls, func(o *jobCall) bool {
			return o != j && (o.runs > 0 && span{o.from, o.to - 1}.meets(first) || h.leftBehind(o).meets(first))
		})
		if !blocked && (j.waiting().to > j.from+startsWithin || errors.Is(j.answer, client.ErrBusy) || errors.Is(j.answer, errGaveUp)) {
			h.breach(ruleRunsAgain, j.job.Scope.ID, "%s waited %v, ran %d times, and was told: %v", j.by, j.waiting(), j.runs, j.answer)
		}
	}
}
