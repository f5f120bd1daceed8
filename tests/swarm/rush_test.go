package swarm

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
)

func drawRush(r *rand.Rand) mix {
	m := mix{ttl: meshrun.DefaultTTL, features: []feature{inDirectMode, oneOf(r, withResident, withResident, withMeshRun)}}
	m.draw(r, []chance{{withDefaultTTL, 70, ""}, {withPooler, 30, ""}, {withSkew, 50, ""}})
	return m
}

// playRush lets ever more copies start the same jobs at the same time, and counts the store's transactions.
func (w *world) playRush(r *rand.Rand) {
	jobs, spread := 1, oneOf(r, 0, 20*time.Millisecond, time.Second)
	if w.has(withResident) {
		jobs = oneOf(r, 1, 4)
	}
	count := &w.registry.(*storeBackend).transactions
	for _, copies := range []int{3, 10, 30} {
		tasks := make([]task, jobs)
		for n := range tasks {
			tasks[n] = task{Job: client.Job{Scope: client.Scope{ID: numbered(jobPrefix+"rush", n)}, Key: numbered("of", copies)}, takes: upTo(r, time.Second/4)}
		}
		for n := range copies {
			at := w.now() + time.Second + upTo(r, spread)
			w.newProc(w.ctx, r, "app", numbered(numbered("app", copies), n)).start(0, func(p *proc) { p.runAt(at, tasks) })
		}
		time.Sleep(time.Second - 1)
		count.Store(0)
		w.awaitExits()
		w.with(func() { w.judgeTransactions(int(count.Load()), copies, jobs) })
	}
	w.finish()
	w.judgeTrail(w.readTrail(r))
}

// runAt is the main function of a copy whose timers all fire at one time.
func (p *proc) runAt(at time.Duration, tasks []task) {
	if !p.w.has(withResident) {
		time.Sleep(at - p.w.now())
		p.runAndExit(tasks[0])
	} else if c := p.open(); c != nil {
		defer c.Close()
		time.Sleep(at - p.w.now())
		var calls sync.WaitGroup
		defer calls.Wait()
		for _, k := range tasks {
			calls.Go(func() { p.runJob(c, k) })
		}
	}
}

// judgeTransactions allows each copy the same number, however many copies there are. mu is held.
func (h *history) judgeTransactions(count, copies, jobs int) {
	h.note("cost: %d transactions for %d copies and %d jobs", count, copies, jobs)
	if most := (copies + 2) * (16 + 4*jobs); count > most {
		h.breach(ruleLinear, "cost", "%d copies with %d jobs made %d transactions, and may make %d", copies, jobs, count, most)
	}
}
