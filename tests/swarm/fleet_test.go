package swarm

import (
	"cmp"
	"math/rand/v2"
	"time"

	"github.com/omnirelay/leadership/core"
)

const (
	fleetSize = 4
	// settles is how long a fleet may take to share its shards after a change.
	settles = 20 * time.Second
)

// A fleet is a sharded service that goes through the ordinary events of its life, one at a time. Nothing else goes wrong, so
// the rules can say where the shards must be after each.
type fleet struct {
	*shardedService
	r       *rand.Rand
	workers []*proc
	hired   int
}

func drawFleet(r *rand.Rand) mix {
	m := mix{ttl: oneOf(r, 2*time.Second, 4*time.Second), shardCount: mostShards, features: []feature{withShards, withClosedLoop}}
	m.draw(r, []chance{
		{inDirectMode, 50, ""}, {withPrepare, 80, ""}, {withCapacity, 50, ""}, {withCoordinator, 40, ""}, {withBusyTime, 50, withCoordinator},
		{withForwarding, 30, ""}, {withSkew, 50, ""},
	})
	return m
}

func (w *world) playFleet(r *rand.Rand) {
	f := &fleet{shardedService: &shardedService{w: w, overloadAt: forever}, r: r}
	w.startDaemon(r, 0, "billing", "billing", func(p *proc) { p.serve([]string{billingScope}, 0) })
	time.Sleep(5 * time.Second)
	f.startCold()
	oneOf(r, f.outage, f.restart)() // first, because a successor counts as an owner only after half a minute
	events := []func(){f.deploy, f.crashLoop, f.shrink}
	for _, i := range r.Perm(len(events))[:2] {
		events[i]()
	}
	if w.has(withCoordinator) {
		f.slowDown()
	}
	w.compareTables()
	f.stopTogether()
	w.finish()
}

// hire starts a worker under a name that the registry knows, or under a new one.
func (f *fleet) hire(after time.Duration, knownAs string) *proc {
	f.hired++
	p := f.w.newProc(f.w.ctx, f.r, workerID, numbered(workerID, f.hired))
	if p.knownAs = cmp.Or(knownAs, p.name); f.w.has(withCapacity) {
		p.capacity = mostShards * 2 / 5
	}
	p.start(after, f.work)
	return p
}

// A placement names the owner of each shard that has one.
type placement map[string]string

func (pl placement) count(p *proc) (n int) {
	for _, name := range pl {
		if name == p.knownAs {
			n++
		}
	}
	return n
}

func (h *history) placement() placement {
	pl := placement{}
	h.with(func() {
		for _, t := range h.openShards() {
			pl[t.scope] = t.by.knownAs
		}
	})
	return pl
}

// openShards returns the tenures of live processes between the start of Gained and the end of Lost. mu is held.
func (h *history) openShards() (open []*tenure) {
	for _, tenures := range h.tenures {
		for _, t := range tenures {
			if t.stage != notAShard && t.to == forever && !t.by.dead.Load() {
				open = append(open, t)
			}
		}
	}
	return open
}

func (f *fleet) startCold() {
	w := f.w
	for n := range fleetSize {
		f.workers = append(f.workers, f.hire(time.Duration(min(n, 1))*within(f.r, time.Second/4, time.Second*3/2), ""))
	}
	if w.has(withCoordinator) {
		w.startDaemon(f.r, 0, coordinatorID, coordinatorID, f.coordinate)
	}
	w.awaitOwners(mostShards, core.DefaultMaxElectionWindow)
	w.judgePeak(f.workers[0], mostShards/2)
	w.startDaemon(f.r, 0, "caller", "caller", f.call)
	time.Sleep(settles)
}

// deploy stops each worker with SIGTERM, before or after its replacement starts.
func (f *fleet) deploy() {
	for i, p := range f.workers {
		f.w.with(func() { f.w.note("! %s is replaced", p) })
		f.workers[i] = f.hire(upTo(f.r, 2*time.Second), "")
		time.Sleep(time.Second)
		p.stop()
		f.w.awaitExit(settles/2, p)
	}
	time.Sleep(settles)
}

// outage makes every lease lapse.
func (f *fleet) outage() {
	before, over := f.w.placement(), f.w.disturbs(trouble{}, "the registry is away")
	f.w.registry.stayAway(within(f.r, 2*f.w.ttl, 4*f.w.ttl))
	over()
	time.Sleep(f.w.recovery())
	f.w.judgeReturn(before, f.w.placement(), "")
	time.Sleep(settles / 2)
}

// restart brings a worker back under its name.
func (f *fleet) restart() {
	before, p := f.w.placement(), f.workers[0]
	oneOf(f.r, p.stop, p.crash)()
	f.w.awaitExit(settles/2, p)
	f.workers[0] = f.hire(oneOf(f.r, 0, upTo(f.r, 2*f.w.ttl)), p.knownAs)
	time.Sleep(2*f.w.ttl + settles)
	f.w.judgeReturn(before, f.w.placement(), p.knownAs)
}

// crashLoop adds a worker that dies soon after each start. Until it has died with shards, it looks healthy and may take a
// step each second. Its restarts may cost only a first step.
func (f *fleet) crashLoop() {
	most := firstStep + firstStep + 2*firstStep
	for range 3 {
		p := f.hire(0, "crashing")
		time.Sleep(within(f.r, 2*time.Second, 3*time.Second))
		p.crash()
		f.w.judgeSteps(p)
		f.w.judgePeak(p, most)
		f.w.with(func() {
			if p.peak > 0 {
				most = firstStep
			}
		})
		time.Sleep(upTo(f.r, f.w.ttl))
	}
	time.Sleep(settles)
}

// shrink leaves one worker, which must take all the shards that fit.
func (f *fleet) shrink() {
	over := f.w.disturbs(trouble{of: &proc{}}, "only %s is left", f.workers[0])
	for _, p := range f.workers[1:] {
		p.crash()
	}
	f.w.awaitOwners(cmp.Or(f.workers[0].capacity, mostShards), f.w.ttl+core.DefaultMaxElectionWindow)
	for i := 1; i < fleetSize; i++ {
		f.workers[i] = f.hire(upTo(f.r, time.Second), "")
	}
	over()
	time.Sleep(settles)
}

// slowDown makes one worker's handlers slow. It then answers few calls, which must not attract shards.
func (f *fleet) slowDown() {
	p := f.workers[0]
	had := f.w.placement().count(p)
	f.w.with(func() { p.peak = had; f.w.note("! %s becomes slow", p) })
	p.slow.Store(true)
	time.Sleep(settles)
	f.w.judgePeak(p, had+2) // moves may be under way
}

func (f *fleet) stopTogether() {
	f.w.disturbs(trouble{of: &proc{}}, "all workers stop")
	for _, p := range f.workers {
		p.stop()
	}
	f.w.awaitExit(5*time.Second, f.workers...)
}

func (h *history) awaitOwners(shards int, limit time.Duration) {
	for end := h.now() + limit; len(h.placement()) < shards; time.Sleep(lookEvery) {
		if n := len(h.placement()); h.now() > end {
			h.with(func() { h.breach(ruleLed, shardPrefix, "after %v, %d of %d shards have an owner", limit, n, shards) })
			return
		}
	}
}

func (h *history) awaitExit(limit time.Duration, all ...*proc) {
	late := time.After(limit)
	for _, p := range all {
		select {
		case <-p.exited:
		case <-late:
			h.with(func() { h.breach(ruleExits, p.name, "it still runs %v after it was told to stop", limit) })
			return
		}
	}
}

func (h *history) judgePeak(p *proc, most int) {
	h.with(func() {
		if h.note("peak: %s has had %d shards, and may have %d", p, p.peak, most); p.peak > most {
			h.breach(ruleNoFlood, p.name, "it has had %d shards at once, and may have %d", p.peak, most)
		}
	})
}

// judgeSteps checks that a worker was never opening more shards than it had opened, apart from its first step.
func (h *history) judgeSteps(p *proc) {
	h.with(func() {
		var own []*tenure
		for _, tenures := range h.tenures {
			for _, t := range tenures {
				if t.by == p {
					own = append(own, t)
				}
			}
		}
		for _, t := range own {
			if opened, pending := progressAt(own, t.from); pending > max(firstStep, opened) {
				h.breach(ruleNoFlood, p.name, "at %v it was opening %d shards, and had opened %d", t.from, pending, opened)
				return
			}
		}
	})
}

// progressAt counts the tenures whose Gained had succeeded by a time, and those that were in Gained then.
func progressAt(tenures []*tenure, at time.Duration) (opened, pending int) {
	for _, t := range tenures {
		switch {
		case t.from > at:
		case t.stage != opening && t.opened <= at:
			opened++
		case t.to > at:
			pending++
		}
	}
	return opened, pending
}

// judgeReturn checks that most shards of one owner, or of all if owner is empty, are the ones that it had before.
func (h *history) judgeReturn(before, after placement, owner string) {
	all, same := 0, 0
	for scope, name := range after {
		if owner == "" || name == owner {
			if all++; before[scope] == name {
				same++
			}
		}
	}
	h.with(func() {
		if h.note("return: %d of %d", same, all); same <= all*3/5 {
			h.breach(ruleReturn, shardPrefix, "only %d of %d shards are with their former owner %s", same, all, owner)
		}
	})
}
