package copies

import (
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/runqueue"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// Half of all seeds have a second episode on a new store, in which copies take jobs and locks through the real run queue.
// takes_client.go stands in for a client, takes_call.go for one call and the API that serves it, and checks_takes.go has the properties.

const (
	takesFaulty = 12 * sec
	// takesQuiet outlasts the tickets of a copy that died at the last moment.
	takesQuiet = runqueue.TicketLife + 6*sec
)

const (
	probeNewSession   = "taken with a new session"
	probeKnownSession = "taken with an existing session"
	probeLockTaken    = "lock taken"
	probeSharedEntry  = "several takes in one entry"
	probeLostOutcome  = "answer to a take lost"
	probeGivenBack    = "run given back"
	probeUnclaimed    = "unclaimed session closed"
	probeInOrder      = "taken before a waiter with a worse ticket"
	probeExhausted    = "call stops: " + core.KeyExhausted
)

// takesFaults are the features of the main part that the episode can draw.
var takesFaults = []string{
	"deployment", "kills", "pauses", "stalls", "bad link", "bad network", "store pauses", "store restarts", "failovers", "emptied store",
}

// takes is the [Workload] of the episode.
type takes struct {
	w        *World
	careless int  // the percentage of calls that lose answers or leave early
	operated bool // operators cordon, drain and evict
	checks   takeChecks
}

// playTakes adds the result of the episode, which begins at an instant, to that of w.
func (w *World) playTakes(from int64) {
	rng, o := w.Source("takes"), w.options
	if !chance(rng, 50) {
		return
	}
	t := &takes{careless: pick(rng, 0, 15, 40), operated: chance(rng, 25), checks: newTakeChecks()}
	o.Workload, o.Faulty = t, time.Duration(from)+takesFaulty
	x := New(o)
	defer x.stop()
	t.w, x.takes, x.result, x.Now, x.started, x.rng = x, t, w.result, from, w.started, rng
	x.mix = w.mix
	x.mix.ttls, x.mix.services = []time.Duration{pick(rng, 2*sec, 3*sec)}, 2+rng.IntN(3)
	t.play()
	w.result = x.result
	w.Digest.Words(x.Digest.Sum())
}

func (t *takes) play() {
	w := t.w
	w.tracef("episode: %d copies take jobs and locks, and %d%% of the calls are careless", w.mix.services, t.careless)
	percent := pick(w.rng, 0, 15, 35)
	for _, f := range features() {
		if slices.Contains(takesFaults, f.name) && chance(w.rng, percent) {
			w.tracef("the episode draws %s", f.name)
			w.every(between(w.rng, f.least, f.most), func() { f.act(w) })
		}
	}
	if t.operated {
		w.every(2*sec, t.operate)
	}
	w.every(between(w.rng, 300*ms, sec), t.startCalls)
	w.scaleTo(w.mix.services)
	t.sample()
	w.RunTo(int64(w.options.Faulty + takesQuiet))
}

// startCalls begins up to three calls in one turn of a copy.
func (t *takes) startCalls() {
	t.w.withAny(t.w.services(), func(c *appCopy) {
		for range pick(c.Rand, 1, 1, 2, 3) {
			c.after(0, c.taker.startCall)
		}
	})
}

// anyScope prefers the first scope, so that it has a line.
func (t *takes) anyScope(kind string) string {
	return fmt.Sprint(kind, "/", pick(t.w.rng, 0, 0, 0, 1, 2, 3))
}

// operate evicts a leader, or drains a member or cordons a scope for a while.
func (t *takes) operate() {
	w, scope := t.w, t.anyScope("job")
	send := func(c *logpb.Command) {
		c.RequestId, c.Base = fmt.Sprint("operator-", w.rng.Uint64()), w.Registry().Revision()
		w.Request(c, func(*core.Result) {})
	}
	w.withAny(w.services(), func(c *appCopy) {
		command := pick(w.rng, func(on bool) *logpb.Command {
			return &logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: c.Name, Cordoned: on, Drain: on}}}
		}, func(on bool) *logpb.Command {
			return &logpb.Command{Kind: &logpb.Command_CordonScopes{CordonScopes: &logpb.CordonScopes{Scopes: []string{scope}, Cordoned: on}}}
		}, func(bool) *logpb.Command {
			return &logpb.Command{Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: scope, WithinNs: new(int64)}}}
		})
		send(command(true))
		w.After(between(w.rng, sec, 3*sec), func() { send(command(false)) })
	})
}

func (t *takes) Launch(p kernel.Process, _ time.Duration) (Application, *kernel.Process) {
	return &taker{takes: t, queue: runqueue.New(p.Rand.Uint64())}, &p
}

func (t *takes) Declare()              {}
func (t *takes) Follow([]*core.Record) {}
