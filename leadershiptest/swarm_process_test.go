package leadershiptest

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/base/backoff"
	"github.com/omnirelay/leadership/internal/base/wallclock"
	"github.com/omnirelay/leadership/internal/meshrun"
)

// A proc is one process on a machine of its own.
type proc struct {
	w            *world
	member, name string
	r            *rand.Rand // for its main goroutine
	roundTrip    time.Duration
	clock        procClock
	ctx          context.Context // ends when it is told to stop, or killed
	stop         context.CancelFunc
	exited       chan struct{}
	daemon       func(*proc) // what a replacement runs; nil: it gets none

	dead, paused, cut atomic.Bool
	server            atomic.Pointer[http.ServeMux]

	// Set by the backend.
	connect func(o client.Options) (*client.Client, error)
	meshRun func(run *meshrun.Run, o client.Options) (*client.Client, error)
	sever   func(cut bool)
}

// procClock is a lease clock with a wall clock.
type procClock struct {
	*clock
	wallclock.Offset
	host string // of the starts of one timer; empty: a machine of its own
}

func (c procClock) BootID() string { return c.host }

func (p *proc) String() string { return p.name }

func (p *proc) hasWrongDate() bool { return time.Duration(p.clock.Offset) > time.Hour }

// needs is how long the process may take to start and be elected when nothing is in its way.
func (p *proc) needs() time.Duration { return time.Second + 40*p.roundTrip }

func (w *world) newProc(ctx context.Context, r *rand.Rand, member, name string) *proc {
	p := &proc{w: w, member: member, name: name, r: fork(r), clock: procClock{clock: &clock{}}, exited: make(chan struct{})}
	p.ctx, p.stop = context.WithCancel(ctx)
	p.roundTrip = within(p.r, time.Millisecond, 2*time.Millisecond)
	if w.has(withDistance) && p.r.IntN(2) == 0 && member != busyID {
		p.roundTrip = within(p.r, 10*time.Millisecond, 60*time.Millisecond)
	}
	if w.has(withSkew) {
		p.clock.Offset = wallclock.Offset(within(p.r, -w.ttl/16, w.ttl/16))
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
			w.procs = append(w.procs, p)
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

func (p *proc) options() client.Options {
	return client.Options{
		MemberID: p.member, Process: p.name, Address: p.name + ":80", Labels: map[string]string{}, TTL: p.w.ttl, Grace: 5 * time.Second,
		Clock: p.clock, Witness: client.NoWitness, UnsignedTokens: true, Logger: slog.New(slog.DiscardHandler),
	}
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
	w, c := p.w, &campaign{span{p.w.now(), forever}, scopes}
	w.with(func() { w.campaigns = append(w.campaigns, c) })
	context.AfterFunc(p.ctx, func() { w.with(func() { c.to = w.now() }) })
	if err := run(); p.ctx.Err() == nil || err != nil && !p.dead.Load() {
		w.with(func() { w.breach(ruleExits, p.name, "Run has returned: %v", err) })
	}
}

// leads records a leadership of the SDK, and returns the function that records its end.
func (p *proc) leads(ctx context.Context, token client.Token) (over func()) {
	t := &tenure{by: p, scope: token.Scope, fence: token.Fence}
	t.acts = func() bool { return !p.dead.Load() && !p.paused.Load() && client.Leading(ctx) == nil }
	p.w.with(func() { p.w.begin(t) })
	return func() {
		cause := context.Cause(ctx)
		p.w.end(t, errors.Is(cause, client.ErrLeaseLapsed) || errors.Is(cause, client.ErrTaken), cause)
	}
}

func (h *history) end(t *tenure, lapsed bool, why any) {
	h.with(func() {
		t.to, t.lapsed = h.now(), lapsed
		h.note("%s leaves %s: %v", t.by, t.scope, why)
	})
}

// kill ends the process with its machine. Its goroutines wind down, and nobody hears of them.
func (p *proc) kill() {
	p.dead.Store(true)
	p.sever(true)
	p.stop()
}
