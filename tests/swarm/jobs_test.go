package swarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/system/wallclock"
)

const (
	jobPrefix   = "job/"
	busyID      = "consumer" // it runs beside the registry
	longestWork = 30 * time.Second
)

// A task is a job with the behaviour of its work.
type task struct {
	client.Job
	takes       time.Duration
	fails, deaf bool
	lock        bool          // it has no key
	timeout     time.Duration // of the wait; 0: none
}

func (w *world) startJobs(r *rand.Rand) {
	attempts, period := 0, oneOf(r, 5*time.Second, 10*time.Second)
	if w.has(withAttempts) {
		attempts = 1 + r.IntN(2)
	}
	draw := func(r *rand.Rand, scope string) task {
		k := task{Job: client.Job{Scope: client.Scope{ID: jobPrefix + scope}, Attempts: attempts}, takes: upTo(r, 2*time.Second), fails: r.IntN(5) == 0}
		k.Scope.NoWait = w.has(withNoWait) && r.IntN(3) == 0
		if w.has(withShortWaits) {
			k.timeout = w.ttl * 3 / 4
		} else if w.has(withTimeouts) {
			k.timeout = within(r, 2*w.ttl, 4*w.ttl)
		}
		return k
	}
	if w.has(withKeys) {
		w.startCron(fork(r), "migrate", 8*time.Second, func(r *rand.Rand) task {
			k := draw(r, "migrate")
			k.Key = fmt.Sprint("v", int(w.now()/(20*time.Second)))
			return k
		})
	}
	if w.has(withPeriods) {
		w.startCron(fork(r), "backup", period, func(r *rand.Rand) task {
			k := draw(r, "database")
			k.Period.Duration = period
			if w.has(withHangs) && r.IntN(6) == 0 {
				k.takes, k.deaf, k.MaxRunTime = within(r, period, longestWork), true, oneOf(r, 0, 2*time.Second)
			} else if w.has(withOverruns) && r.IntN(6) > 0 {
				k.takes, k.MaxRunTime = within(r, period, 2*period), oneOf(r, 0, 0, period+time.Second)
			}
			return k
		})
	}
	if w.has(withTwoSchedules) {
		w.startCron(fork(r), "cleanup", 3*period, func(r *rand.Rand) task {
			k := draw(r, "database")
			k.Period.Duration = time.Hour
			return k
		})
	}
	if w.has(withQueue) {
		w.startQueue(fork(r))
	}
	if w.has(withPileUp) {
		w.startPileUp(fork(r))
	}
}

// startCron starts the timers of several hosts.
func (w *world) startCron(r *rand.Rand, member string, every time.Duration, draw func(*rand.Rand) task) {
	for host := range 1 + r.IntN(3) {
		r, name := fork(r), numbered(member, host)
		late := within(r, -every/40, oneOf(r, every/20, every*9/10))
		tick := func(ctx context.Context) bool {
			return backoff.Sleep(ctx, time.Until(time.Now().Add(-late).Truncate(every).Add(every+late))) && !w.closing.Load()
		}
		if host == 0 && w.has(withResident) {
			w.startDaemon(r, 0, member, name, func(p *proc) { p.reside(tick, draw) })
			continue
		}
		w.running.Go(func() {
			for n := 0; tick(w.ctx); n++ {
				p, k := w.newProc(w.ctx, r, member, numbered(name, n)), draw(r)
				p.clock.host = name
				if host == 1 && w.has(withWrongDate) && k.Period.Duration > 0 && n%4 == 1 {
					p.clock.Step(365 * 24 * time.Hour)
				}
				p.start(0, func(p *proc) { p.runAndExit(k) })
			}
		})
	}
}

// reside is the main function of a process that has a timer of its own.
func (p *proc) reside(tick func(context.Context) bool, draw func(*rand.Rand) task) {
	c := p.open()
	if c == nil {
		return
	}
	defer c.Close()
	var calls sync.WaitGroup
	defer calls.Wait()
	for tick(p.ctx) {
		k := draw(p.r)
		calls.Go(func() { p.runJob(c, k) })
	}
}

// startQueue starts two consumers, each of which runs one job for each message, for a while.
func (w *world) startQueue(r *rand.Rand) {
	workers, gap, lasts := 1, time.Second, storm
	if w.has(withPool) {
		workers, lasts = 12, 5*time.Second
	}
	if w.has(withBurst) {
		gap, lasts = time.Duration(workers)*40*time.Millisecond, w.recovery()+4*time.Second
	}
	at := upTo(r, storm)
	w.startConsumer(r, at, busyID, workers, gap, lasts)
	w.startConsumer(r, at, "reports", 1, 2*time.Second, lasts)
}

func (w *world) startConsumer(r *rand.Rand, at time.Duration, name string, workers int, gap, lasts time.Duration) {
	w.startDaemon(r, at, name, name, func(p *proc) {
		c := p.open()
		if c == nil {
			return
		}
		defer c.Close()
		var pool sync.WaitGroup
		defer pool.Wait()
		for worker := range workers {
			pool.Go(func() {
				for n, end, tick := 0, w.now()+lasts, time.Tick(gap); w.now() < end && p.ctx.Err() == nil; n++ {
					scope := fmt.Sprintf("%s%s/%d-%d", jobPrefix, p, worker, n/16)
					p.runJob(c, task{Job: client.Job{Scope: client.Scope{ID: scope}, Key: fmt.Sprint(n)}, takes: time.Millisecond})
					<-tick
				}
			})
		}
	})
}

// startPileUp starts one process for each file that arrives. The first of them hangs, and the others give up in the end.
func (w *world) startPileUp(r *rand.Rand) {
	const files = 12 // a hundred copies, which fill a registry in direct mode, would compute for minutes
	at := upTo(r, storm/2)
	for n := range files {
		k := task{Job: client.Job{Scope: client.Scope{ID: jobPrefix + "import"}, Key: fmt.Sprint("file-", n)}, timeout: longestWork - 2*time.Second}
		if n == 0 {
			k.takes, k.timeout = longestWork+5*time.Second, 0
		}
		w.newProc(w.ctx, r, "import", numbered("import", n)).start(at, func(p *proc) { p.runAndExit(k) })
		at += max(k.takes/20, 30*time.Millisecond)
	}
}

// runAndExit is the main function of a process that cron starts.
func (p *proc) runAndExit(k task) {
	if p.w.has(withMeshRun) {
		p.runCommand(k)
	} else if c := p.open(); c != nil {
		defer c.Close()
		p.runJob(c, k)
	}
}

// call records a call that begins now.
func (p *proc) call(k task) *jobCall {
	w := p.w
	j := &jobCall{span: span{w.now(), forever}, by: p, job: k.Job, key: k.Key, limit: k.timeout, deaf: k.deaf, lock: k.lock, cancelled: forever}
	if d := k.Period.Duration; d > 0 {
		j.period = wallclock.Now(p.clock).Add(min(d/20, 5*time.Second)).Truncate(d) // as the manual says
		j.key = fmt.Sprint(d, "@", j.period.UTC().Format(time.DateTime))
	}
	w.with(func() {
		if k.lock {
			j.key = numbered("lock", len(w.calls))
		}
		w.calls = append(w.calls, j)
		w.note("%s calls %s for %s (no wait: %t, timeout: %v)", p, k.Scope.ID, j.key, k.Scope.NoWait, k.timeout)
	})
	return j
}

// works records the start of a call's work, and returns the function that records its end.
func (h *history) works(j *jobCall, period time.Time, attempt int) (over func(succeeded bool)) {
	h.with(func() {
		j.runs, j.attempt, j.work = j.runs+1, attempt, span{h.now(), forever}
		if !period.Equal(j.period) {
			h.breach(ruleOwnPeriod, j.job.Scope.ID, "%s started in %s and runs %s", j.by, j.key, period.UTC().Format(time.DateTime))
		}
	})
	return func(succeeded bool) { h.with(func() { j.work.to, j.succeeded = h.now(), succeeded }) }
}

func (h *history) answers(j *jobCall, ran bool, answer error) {
	if answer != nil && j.by.ctx.Err() != nil {
		answer = errExiting
	}
	h.with(func() {
		j.to, j.saysRan, j.answer = h.now(), ran, answer
		h.note("%s returns from %s for %s (ran: %t, error: %v)", j.by, j.job.Scope.ID, j.key, ran, answer)
	})
}

// belongsTo records that a function is that of a lock or a job. mu is held.
func (t *tenure) belongsTo(k task) {
	if t.lock, t.job = k.lock, !k.lock; k.MaxRunTime > 0 {
		t.runsUntil = t.from + k.MaxRunTime
	}
}

func (p *proc) runJob(c *client.Client, k task) {
	ctx, giveUp := context.WithCancelCause(p.ctx)
	defer giveUp(nil)
	j, timer := p.call(k), time.AfterFunc(forever, func() { giveUp(errGaveUp) })
	defer timer.Stop()
	p.w.with(func() { j.durable = p.w.has(inDirectMode, withDefaultTTL) && !k.Scope.NoWait && !k.lock })
	defer context.AfterFunc(ctx, func() { p.w.with(func() { j.cancelled = p.w.now() }) })()
	if k.timeout > 0 {
		timer.Reset(k.timeout)
	}
	var unsaid error // why a function has stopped that returns nil all the same
	ran, err := k.callWith(ctx, c, func(ctx context.Context, token client.Token) (err error) {
		timer.Stop()
		t := p.enter(ctx, token)
		defer t.leave()
		p.w.with(func() { t.durable = j.durable; t.belongsTo(k) })
		run, _ := client.JobRunOf(ctx)
		over := p.w.works(j, run.PeriodStart, run.Attempt)
		defer func() { over(err == nil && unsaid == nil) }()
		if done := t.work(k.takes); k.deaf {
			time.Sleep(t.from + k.takes - p.w.now())
		} else if !done {
			t.useMargin()
			if err = context.Cause(ctx); !errors.Is(err, client.ErrRunTooLong) {
				err = fmt.Errorf("%w: %w", errStopped, err)
			}
			if lost := errors.Is(err, client.ErrLeaseLapsed) || errors.Is(err, client.ErrTaken); (lost || !k.lock) && token.Fence%2 == 0 {
				unsaid, err = err, nil
			}
			return err
		}
		if k.fails {
			return errWork
		}
		client.MarkFinished(ctx)
		return nil
	})
	if err != nil {
		err = cmp.Or(unsaid, err)
	}
	p.w.answers(j, ran, err)
}
