package copies

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/internal/kernel"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

const (
	// exitWithin is how long an orderly exit waits for the store.
	exitWithin = 2 * sec
	// wallEpoch is the true wall time at which a run begins.
	wallEpoch = int64(1_800_000_000 * sec)
	// maxDriftPPM is just within the assumed 1%.
	maxDriftPPM = 9_990
)

// role says what a copy is for.
type role string

const (
	service role = "service" // campaigns until it is stopped
	job     role = "job"     // campaigns for a few seconds
	tool    role = "tool"    // has no member; makes one request and exits
)

// appCopy is one process of the application. It never restarts.
type appCopy struct {
	*kernel.Process
	w    *World
	role role
	id   core.NodeID
	ttl  time.Duration
	skew time.Duration

	bootID  string
	version uint32 // the newest protocol that it supports

	replica *replica.Replica
	app     Application   // nil for a tool
	member  *lease.Member // nil until it is attached
	taker   *taker        // app, in the episode of takes
	client  *store.Client
	inbox   []log.Input
	emitted []replica.Emission
	acts    []func() // what the application does in the next turn
	onReady func()
	answers []func(*core.Result) // by tag, from 1
	leaving bool
	gaveUp  bool // on an orderly exit

	weather  weather
	pausedTo int64
	onFormer int // the percentage of its calls that reach a second primary

	seen observed
}

func (w *World) startCopy(r role, begin func(*appCopy)) {
	w.started++
	name := fmt.Sprintf("%s-%d", r, w.started)
	rng := w.Source(name)
	clock := kernel.NewClock(w.Now, core.Time(between(rng, 0, 1000*time.Hour)), pick[int64](rng, -maxDriftPPM, 0, maxDriftPPM))
	bootID := ""
	if chance(rng, w.mix.sharing) {
		bootID = pick(rng, "east", "west")
		clock = cmp.Or(w.hosts[bootID], clock)
		w.hosts[bootID] = clock
	}
	c := &appCopy{
		bootID: bootID, version: registry.ProtocolVersion,
		Process: new(w.NewProcess(name, rng, clock)), w: w, role: r, id: core.NodeID(1 + rng.Uint64N(1<<62)), ttl: pick(rng, w.mix.ttls...),
		skew: pick(rng, 0, w.mix.skew, between(rng, 0, w.mix.skew)), client: &store.Client{Cluster: store.DirectCluster},
		onFormer: pick(rng, 0, 0, 0, 100, 100, 100, 20), seen: observed{startedAt: w.Now, confirmed: map[core.SessionID]uint64{}},
	}
	if w.mix.old {
		c.version = transition.OldProtocol
	} else if chance(rng, w.mix.newer) {
		c.version = transition.NextProtocol
	}
	if r != tool {
		c.app, c.Process = w.options.Workload.Launch(*c.Process, c.ttl)
	}
	if a, ok := c.app.(*taker); ok {
		c.taker, a.c = a, c
	}
	c.OnEnd = c.ended
	w.copies = append(w.copies, c)
	w.progress.byName[name] = c
	w.tracef("%s starts with a TTL of %v", name, c.ttl)
	c.Start(func() { c.run(begin) })
}

func (c *appCopy) run(begin func(*appCopy)) {
	cfg := log.Config{
		ID: c.id, Voters: []core.NodeID{c.id}, Name: c.Name, ClusterID: store.DirectCluster, Store: true, DirectTTL: c.ttl,
		FormationWindow: ms, SnapshotEntries: c.w.mix.snapshotEntries, Seed: c.Rand.Uint64(), RebalanceInterval: c.w.options.Rebalance,
		MaxVersion: c.version, BootID: c.bootID, Limits: registry.Limits{Batch: c.w.options.Batch},
	}
	if c.taker != nil {
		cfg.Planner = c.taker.queue
	}
	var err error
	c.replica, err = replica.New(cfg, log.Boot{}, c.now())
	must(err)
	drive := replica.NewDrive(c.replica, noDisk{}, c)
	begin(c)
	for {
		err := drive.Turn()
		if err != nil && c.seen.fetched.state.ActiveVersion > c.version {
			c.w.probe("old copy refused")
			if !c.old() {
				c.w.mix.newer = 100
			}
			c.w.After(0, c.w.rescale)
			return
		}
		must(err)
		c.w.checkUnserved(c)
		c.w.checkAgreement(c)
		c.deliver()
		c.runApplication()
		if c.gaveUp || c.leaving && (c.member == nil || c.member.Closed()) && !c.replica.Status().Busy {
			c.seen.orderly = !c.gaveUp
			return
		}
		c.CountTurn()
		c.Wait(kernel.Block{Until: c.nextTurn(), ForInputs: true})
	}
}

func (c *appCopy) nextTurn() int64 {
	soon, due := c.w.Now+int64(20*time.Microsecond), c.replica.Deadline()
	if len(c.inbox)+len(c.acts) > 0 {
		return soon
	}
	if c.member != nil {
		due = min(due, c.member.Deadline())
	}
	if c.taker != nil {
		due = min(due, c.taker.deadline())
	}
	return max(soon, c.Clock.When(due))
}

// deliver passes on what the replica's turn has emitted.
func (c *appCopy) deliver() {
	for _, e := range c.emitted {
		for _, call := range e.Calls {
			c.call(&call)
		}
		for _, m := range e.Members {
			c.w.checkAck(c, m.Message.Ack)
			if m.Conn > 1 {
				c.taker.holders[m.Conn-1].Step(c.now(), m.Message)
				continue
			}
			c.w.checkView(c, m.Message.View)
			c.app.Step(m.Message)
		}
		for _, r := range e.Requests {
			c.answers[r.Tag-1](r.Result)
		}
		for _, r := range e.Reads {
			if r.Err == nil {
				c.answers[r.Tag-1](nil)
			}
		}
	}
	c.emitted = c.emitted[:0]
}

func (c *appCopy) ended() {
	w := c.w
	w.copies = slices.DeleteFunc(w.copies, func(o *appCopy) bool { return o == c })
	if !w.Over {
		w.tracef("%s has ended; orderly: %v", c.Name, c.seen.orderly)
		w.noteExit(c)
	}
}

func (c *appCopy) receive(in log.Input) {
	c.inbox = append(c.inbox, in)
	c.Arrived()
}

// request sends a command of a local caller.
func (c *appCopy) request(command *logpb.Command, then func(*core.Result)) {
	c.answers = append(c.answers, then)
	c.inbox = append(c.inbox, log.Input{Request: &log.RequestInput{Tag: uint64(len(c.answers)), Command: command}})
}

func (c *appCopy) now() core.Time { return c.Clock.At(c.w.Now) }

// Drain is part of [replica.World].
func (c *appCopy) Drain() []log.Input {
	n := min(len(c.inbox), core.MaxMessagesPerTurn)
	inputs := c.inbox[:n:n]
	c.inbox = c.inbox[n:]
	for i := range inputs {
		if c.old() {
			transition.ReadAsOldProgram(&inputs[i])
		}
		c.w.noteReply(c, inputs[i].Store)
		if r := inputs[i].Store; r != nil && c.taker != nil {
			c.taker.identity = cmp.Or(r.Identity, c.taker.identity)
		}
	}
	return inputs
}

// Now is part of [replica.World]. The process may stall before and after it reads the clock.
func (c *appCopy) Now() core.Time {
	c.Port()
	now := c.now()
	c.Port()
	return now
}

// Wall is part of [replica.World].
func (c *appCopy) Wall() int64 { return wallEpoch + c.w.Now + int64(c.skew) }

// Emit is part of [replica.World].
func (c *appCopy) Emit(e replica.Emission) { c.emitted = append(c.emitted, e) }

// noDisk fails every write, because a copy must make none.
type noDisk struct{ log.Disk }

func (noDisk) Persist(log.Batch) error { return errors.New("a copy has no disk") }
