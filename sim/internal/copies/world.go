// Package copies simulates direct mode, in which the copies of an application share only a store. Each copy runs the
// real replica, member and store client. mix.go has the faults.
//
// A sweep of 300 seeds must reach every probe in probes.go, and the injected bugs are sim/plants/direct-.plant. A broken
// assumption of docs/internals/safety.md suspends only the promises that depend on it. A dead session must end, and every
// shard must have a leader, within 1.03 TTL and 1.75 s of the last fault or jump, or 4 s more if a cold start can delay it.
// The simulation omits:
//
//   - Members that drain their scopes before they stop.
//   - Lagging standbys, and calls that span a loss under one identity.
//   - Stores that always take over 8 ms, or slow down under load.
//   - Shared member ids, the session limit, audit trimming, and restores into a cluster.
//   - Scenario files, simrun minimize and the lanes of the timeline.
//
// Each seed in direct mode has an episode (overdue.go) in which newcomers stay for less than one holder's lease. The holder
// is a job, a job without heartbeats or a service, and dies, is cut off or stays. The store restarts or fails over, and its
// clock and the hosts' clocks step by hours. The episode checks the rules for overdue jobs, with jumps only for a TTL of 30
// s.
//
// Half of the seeds then take jobs and locks through the real run queue (takes.go), while callers lose answers, retry and
// leave. That episode checks TakenFence, ReleasedRun, ArrivalOrder and CountedAttempts. It has no shards, second primary or
// rollback, and skips ArrivalOrder with operators, wrong clocks or truncated reads.
package copies

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

const ms, sec = time.Millisecond, time.Second

// Options describe one run.
type Options struct {
	Seed uint64
	// Faulty is how long faults are injected. A quiet part follows, whose length depends on the seed's TTLs.
	Faulty time.Duration
	// StopAt ends the run at the first violation of one of these properties; empty: of any.
	StopAt []check.Property
	// Trace receives a line for everything that happens. detail marks calls and acknowledgements. It may be nil.
	Trace    func(at int64, detail bool, text string)
	Workload Workload
	// FinishMax bounds the time that a member needs to release a scope on request.
	FinishMax time.Duration
	// Rebalance is the interval of rebalancing: 0 for core's default, and negative for none.
	Rebalance time.Duration
	// Batch is how many pooled shards an entry may elect; 0: core's default.
	Batch int
}

// Result is what a run has found.
type Result struct {
	Violations []check.Violation // the first of each property
	Probes     map[string]int
	// Failovers are the times from the fault that stopped a leader or its renewals until a copy gained its scope.
	Failovers []time.Duration
}

// World is one run.
type World struct {
	*kernel.Loop
	options Options
	result  Result
	mix     mix
	rng     *rand.Rand // of the workload and the faults

	failovers failovers

	copies     []*appCopy               // that are running
	hosts      map[string]*kernel.Clock // by boot id
	started    int
	wanted     int // services
	nextToolAt int64
	calls      []*call
	weather    weather

	primary *server
	former  *server // a second primary; nil: none
	servers int

	episode *episode // nil in the main part of a run
	takes   *takes   // nil outside the episode of takes

	history  history
	leases   leaseChecks
	fences   fenceChecks
	progress progressChecks
}

// New returns the world that a seed draws.
func New(o Options) *World {
	w := &World{
		options: o, result: Result{Probes: map[string]int{}}, hosts: map[string]*kernel.Clock{},
		history: newHistory(), leases: newLeaseChecks(), fences: newFenceChecks(), progress: newProgressChecks(),
	}
	w.Loop = kernel.NewLoop(o.Seed, watcher{w})
	w.rng = w.Source("world")
	w.primary = emptyServer(w.newIdentity())
	return w
}

// Play runs the world to its end: faults, then a quiet part with at least one service, and then every copy exits.
func (w *World) Play() Result {
	defer w.stop()
	w.probe(probeRuns)
	w.draw()
	w.scaleTo(w.mix.services)
	w.options.Workload.Declare()
	w.sample()
	w.RunTo(int64(w.options.Faulty))

	w.scaleTo(min(max(w.wanted, 1), 5))
	w.options.Workload.Declare()
	w.RunTo(w.Now + int64(2*w.mix.longestTTL()+w.options.FinishMax+12*sec))

	w.scaleTo(0)
	w.RunTo(w.Now + int64(exitWithin+sec))
	if !w.Over {
		w.checkEnd()
	}
	if !w.Over {
		if x := w.playEpisode(); len(x.result.Violations) == 0 {
			w.playTakes(x.Now)
		}
	}
	return w.result
}

// Registry returns the registry on the primary server.
func (w *World) Registry() *registry.Registry { return w.primary.registry() }

// Wall returns the true wall time.
func (w *World) Wall() int64 { return wallEpoch + w.Now }

// LostAt returns when the store last lost writes, or 0. It is the present while two servers accept writes.
func (w *World) LostAt() int64 { return min(w.history.lostAt, w.Now) }

// stop ends every coroutine.
func (w *World) stop() {
	w.Over = true
	for _, c := range slices.Clone(w.copies) {
		c.Kill()
	}
	for _, k := range slices.Clone(w.calls) {
		k.Kill()
	}
}

// left is the time until the quiet part begins.
func (w *World) left() time.Duration { return max(w.options.Faulty-time.Duration(w.Now), 0) }

// every runs f at random moments, about once per interval, until the quiet part begins.
func (w *World) every(interval time.Duration, f func()) {
	w.After(between(w.rng, 0, 2*interval), func() {
		if w.left() > 0 {
			f()
			w.every(interval, f)
		}
	})
}

func (w *World) since(t int64) time.Duration { return time.Duration(w.Now - t) }

func (w *World) tracef(format string, args ...any) {
	if w.options.Trace != nil {
		w.options.Trace(w.Now, false, fmt.Sprintf(format, args...))
	}
}

func (w *World) detailf(format string, args ...any) {
	if w.options.Trace != nil {
		w.options.Trace(w.Now, true, fmt.Sprintf(format, args...))
	}
}

func (w *World) failf(p check.Property, scope, format string, args ...any) {
	w.report(check.Violation{Property: p, At: w.Now, Scope: scope, Text: fmt.Sprintf(format, args...)})
}

func (w *World) report(v check.Violation) {
	if w.Over || slices.ContainsFunc(w.result.Violations, func(o check.Violation) bool { return o.Property == v.Property }) {
		return
	}
	w.result.Violations = append(w.result.Violations, v)
	w.Over = len(w.options.StopAt) == 0 || slices.Contains(w.options.StopAt, v.Property)
}

// watcher reports the failures of processes.
type watcher struct{ *World }

func (watcher) CrashedAtPort(*kernel.Process) {}

func (w watcher) Spun(p *kernel.Process) {
	w.failf(check.NoSpinProperty, "", "%s took %d turns within %v", p.Name, kernel.MaxTurns, kernel.SpinWindow)
	w.Over = true
}

func (w watcher) Panicked(p *kernel.Process, what, stack string) {
	w.failf(check.NoPanicProperty, "", "%s panicked: %s\n%s", p.Name, what, stack)
}

func between(rng *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(rng.Int64N(int64(most-least)+1))
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func chance(rng *rand.Rand, percent int) bool { return percent > 0 && rng.IntN(100) < percent }

// must turns an error of the core into a violation of NoPanic.
func must(err error) {
	if err != nil {
		panic(err)
	}
}
