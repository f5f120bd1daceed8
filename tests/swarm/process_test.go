package swarm

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/system/wallclock"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

// A proc is one process on a machine of its own.
type proc struct {
	w            *world
	member, name string
	knownAs      string     // to the registry; a restart may keep it
	capacity     int        // for shards; 0: none
	r            *rand.Rand // for its main goroutine
	seed         uint64     // for its other goroutines
	ttl          time.Duration
	grace        time.Duration // 0: the default
	drains       bool          // it uses RunAndDrain
	prepares     bool
	toLedger     time.Duration // how long its effects travel
	roundTrip    time.Duration
	clock        procClock
	ctx          context.Context // ends when it is told to stop, or killed
	stop         context.CancelFunc
	exited       chan struct{}
	daemon       func(*proc) // what a replacement runs; nil: it gets none

	startedAt, diedAt       time.Duration // guarded by the history's mu
	peak                    int           // the most shards that it has had at once; guarded by that too
	dead, paused, cut, slow atomic.Bool
	hasSlept                atomic.Bool // it was paused or suspended, so its timers may have been late
	server                  atomic.Pointer[http.ServeMux]
	opened                  atomic.Pointer[shards.Set]
	costs                   costMeter // only on a cluster

	// Set by the backend.
	connect func(o client.Options) (*client.Client, error)
	meshRun func(run *meshrun.Run, o client.Options) (*client.Client, error)
	sever   func(cut bool)
}

// procClock is a lease clock with a wall clock.
type procClock struct {
	*testcluster.Clock
	*wallclock.Stepped
	host string // of the starts of one timer; empty: a machine of its own
}

func (c procClock) BootID() string { return c.host }

func (p *proc) String() string { return p.name }

func (p *proc) hasWrongDate() bool { return time.Until(wallclock.Now(p.clock)) > time.Hour }

// needs is how long the process may take to start and be elected when nothing is in its way.
func (p *proc) needs() time.Duration { return time.Second + 40*p.roundTrip }

func (w *world) newProc(ctx context.Context, r *rand.Rand, member, name string) *proc {
	p := &proc{w: w, member: member, name: name, knownAs: name, r: fork(r), clock: procClock{Clock: &testcluster.Clock{}, Stepped: &wallclock.Stepped{}}, exited: make(chan struct{})}
	p.ctx, p.stop = context.WithCancel(ctx)
	p.seed, p.ttl, p.prepares = p.r.Uint64(), w.ttl, w.has(withPrepare)
	p.grace = oneOf(p.choices(0), 0, 0, 0, 5*time.Second)
	p.toLedger = oneOf(p.r, time.Millisecond, min(w.ttl, 8*time.Second))
	p.roundTrip = within(p.r, time.Millisecond, 2*time.Millisecond)
	if w.has(withDistance) && p.r.IntN(2) == 0 && member != busyID {
		p.roundTrip = within(p.r, 10*time.Millisecond, 60*time.Millisecond)
	}
	if w.has(withSkew) {
		p.clock.Step(within(p.r, -w.ttl/16, w.ttl/16))
	}
	w.registry.attach(p)
	return p
}

// start runs main in the process after a delay.
func (p *proc) start(after time.Duration, main func(*proc)) {
	w := p.w
	w.running.Go(func() {
		defer close(p.exited)
		defer p.stop()
		if !backoff.Sleep(p.ctx, after) {
			return
		}
		w.with(func() {
			w.procs, p.startedAt = append(w.procs, p), w.now()
			w.note("%s starts, with a round trip of %v", p, p.roundTrip.Round(time.Millisecond))
		})
		main(p)
		w.with(func() { w.procs = slices.DeleteFunc(w.procs, func(q *proc) bool { return q == p }) })
	})
}

// startDaemon starts a process that a supervisor would replace.
func (w *world) startDaemon(r *rand.Rand, after time.Duration, member, name string, main func(*proc)) *proc {
	p := w.newProc(w.ctx, r, member, name)
	p.daemon = main
	p.start(after, main)
	return p
}

// replace starts the next incarnation of a daemon.
func (p *proc) replace(r *rand.Rand, suffix string, keepsName bool) {
	next := p.w.newProc(p.w.ctx, r, p.member, p.name+suffix)
	if next.daemon = p.daemon; keepsName {
		next.knownAs = p.knownAs
	}
	next.start(0, p.daemon)
}

func (p *proc) options() client.Options {
	o := client.Options{
		MemberID: p.member, Process: p.knownAs, Address: p.name + ":80", Labels: map[string]string{}, TTL: p.ttl, Grace: p.grace,
		Clock: p.clock, Witness: client.NoWitness, Capacity: p.capacity, UnsignedTokens: true, Logger: slog.New(slog.DiscardHandler),
	}
	if p.w.has(inDirectMode, withDefaultTTL) {
		o.TTL = 0
	}
	if p.prepares {
		o.Prepare = p.prepare
	}
	return o
}

// open returns the process's client, or nil if the process is stopped first.
func (p *proc) open() (c *client.Client) {
	p.insist("opening the registry", func() (err error) { c, err = p.connect(p.options()); return err })
	return c
}

// insist repeats a step until it succeeds or the process is stopped. The step may fail only because of a trouble.
func (p *proc) insist(what string, step func() error) bool {
	for {
		from := p.w.now()
		err := step()
		if err == nil || p.ctx.Err() != nil {
			return err == nil
		}
		p.w.with(func() {
			if p.w.note("%s fails in %s: %v", p, what, err); p.w.calm(span{from, p.w.now()}) {
				p.w.breach(ruleTrue, p.name, "%s fails without a fault: %v", what, err)
			}
		})
		if !backoff.Sleep(p.ctx, time.Second) {
			return false
		}
	}
}

// campaigns records that the process wants to lead scopes while run runs, which must be until it is stopped.
func (p *proc) campaigns(scopes []string, run func() error) {
	w, c := p.w, &campaign{span{p.w.now(), forever}, scopes, p}
	w.with(func() { w.campaigns = append(w.campaigns, c) })
	context.AfterFunc(p.ctx, func() { w.with(func() { c.to = w.now() }) })
	if err := run(); p.ctx.Err() == nil || err != nil && !p.dead.Load() {
		w.with(func() { w.breach(ruleExits, p.name, "Run has returned: %v", err) })
	}
	w.with(func() {
		for _, scope := range scopes {
			if slices.ContainsFunc(w.tenures[scope], func(t *tenure) bool { return t.by == p && t.to == forever }) {
				w.breach(ruleExits, scope, "the Run of %s has returned before its function, or without calling Lost", p)
			}
		}
	})
}

func (h *history) end(t *tenure, lapsed bool, cause error) {
	h.with(func() {
		t.to, t.told, t.lapsed, t.cause = h.now(), min(t.told, h.now()), lapsed, cause
		h.note("%s leaves %s: %v", t.by, t.scope, cause)
	})
}

// kill ends the process with its machine. Its goroutines wind down, and nobody hears of them.
func (p *proc) kill() {
	p.w.with(func() { p.diedAt = p.w.now() })
	p.dead.Store(true)
	p.sever(true)
	p.stop()
}

// crash kills the process, and records that as a trouble.
func (p *proc) crash() {
	defer p.w.disturbs(trouble{of: p}, "%s is killed", p)()
	p.kill()
}

// suspend wakes the machine from a sleep: its lease clock has gone on, and its timers have not.
func (p *proc) suspend(d time.Duration) {
	p.hasSlept.Store(true)
	p.clock.Sleep(d)
}
