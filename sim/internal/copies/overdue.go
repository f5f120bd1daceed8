package copies

import (
	"math/rand/v2"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// Every seed ends with an episode on a new store. One copy holds a long lease, and newcomers on new machines stay for less
// than that lease, so only the clocks or the sum of their waits can end it. The clocks of the store and the hosts may be wrong.

const (
	episodeScope = "job"
	// newcomerStays is less than the ten seconds within which a start must end a lease that is over.
	newcomerStays = 9 * sec
)

// What an episode draws. Each is also a probe.
const (
	plainJob     = "episode: job"
	oldJob       = "episode: job without heartbeats"
	monotonicJob = "episode: job that trusts no wall clock"
	longService  = "episode: service"

	holderDies   = "episode: holder dies"
	holderCutOff = "episode: holder is cut off"
	holderStays  = "episode: holder stays"

	storeStays    = "episode: store stays"
	storeRestarts = "episode: store restarts"
	storeForgets  = "episode: store restarts without the latest renewals"
	storeMoves    = "episode: store fails over without the latest renewals"
	storeSleeps   = "episode: store restarts for each newcomer"
)

const (
	probeOverdue     = "lease ended by the clocks"
	probeWrongClocks = "two wrong clocks end the lease of a holder that is cut off"
)

// episode is also the [Workload] of its world, and the [Application] of its holder.
type episode struct {
	w   *World
	ttl time.Duration

	kind, fate, event                    string
	countdowns                           bool // the store has them instead of a clock
	storeStep, holderStep, newcomersStep time.Duration

	holder          *appCopy
	member          *lease.Member
	session         core.SessionID
	fateAt, eventAt int64
	visitAt         int64
	watched         time.Duration // by the newcomers before the current one, who pass it on in a tally
	storeAhead      time.Duration
	deadlines       map[string]int64 // of the countdowns, by the store's clock
}

// playEpisode adds the result of an episode to that of w, and returns its world.
func (w *World) playEpisode() *World {
	e, o := drawEpisode(w.Source("episode")), w.options
	o.Workload, o.Faulty = e, time.Duration(kernel.Never)
	x := New(o)
	defer x.stop()
	e.w, x.episode, x.result, x.Now, x.started = x, e, w.result, w.Now, w.started
	x.mix = mix{ttls: []time.Duration{4 * sec}, snapshotEntries: 256, latency: w.mix.latency, cutShort: w.mix.cutShort}
	e.play()
	w.result = x.result
	w.Digest.Words(x.Digest.Sum())
	return x
}

func drawEpisode(rng *rand.Rand) *episode {
	e := &episode{
		ttl: pick(rng, 30*sec, 30*sec, 61*sec), countdowns: chance(rng, 30), deadlines: map[string]int64{},
		kind:  pick(rng, plainJob, plainJob, plainJob, plainJob, oldJob, oldJob, monotonicJob, longService),
		fate:  pick(rng, holderDies, holderDies, holderCutOff, holderCutOff, holderStays),
		event: pick(rng, storeStays, storeStays, storeStays, storeRestarts, storeForgets, storeMoves, storeSleeps),
	}
	if e.kind == longService || e.event != storeStays { // a jump then waits for the lease
		e.ttl = 30 * sec
	}
	if e.event == storeSleeps { // a store with countdowns keeps its identity when it restarts
		e.countdowns = false
	}
	if chance(rng, 70) {
		e.storeStep = pick(rng, 0, time.Hour, time.Hour, -time.Hour)
		e.holderStep, e.newcomersStep = pick(rng, 0, 0, -time.Hour, time.Hour), pick(rng, 0, 0, time.Hour, -time.Hour)
	}
	return e
}

func (e *episode) play() {
	w := e.w
	w.tracef("%s, %s, %s; TTL %v, countdowns %v; clocks are off by %v in the store, %v at the holder and %v at newcomers",
		e.kind, e.fate, e.event, e.ttl, e.countdowns, e.storeStep, e.holderStep, e.newcomersStep)
	for _, drawn := range []string{e.kind, e.fate, e.event} {
		w.probe(drawn)
	}
	w.startCopy(job, func(c *appCopy) {
		e.holder, c.skew, c.client.MonotonicOnly = c, e.holderStep, e.kind == monotonicJob
		c.onReady = func() { c.member = e.Attach() }
	})
	if e.wait(2 * sec); w.Over {
		return
	}
	e.session = e.member.Session()
	standby := w.primary.clone(w.newIdentity())
	e.wait(between(w.rng, 0, e.ttl))

	switch e.fateAt = w.Now; e.fate {
	case holderDies:
		e.holder.Kill()
	case holderCutOff:
		e.holder.weather = weather{until: kernel.Never, percent: 100, mishaps: []mishap{lostRequest}}
	}
	e.wait(between(w.rng, 100*ms, e.ttl/4))
	switch e.eventAt = w.Now; e.event {
	case storeRestarts:
		e.restart(w.primary)
	case storeForgets:
		e.restart(standby)
	case storeMoves:
		w.promote(standby, 0)
	}
	w.After(between(w.rng, 0, e.ttl/4), e.stepStoreClock)
	if e.fate == holderDies {
		e.wait(pick(w.rng, 0, e.ttl))
	}
	for end := w.Now + int64(e.lasts()); w.Now < end && !w.Over && e.live(); e.wait(between(w.rng, 0, e.ttl/4)) {
		e.visit()
	}
	if e.mustEnd() && e.live() {
		w.failf(check.BoundedExpiryProperty, episodeScope, "no newcomer has ended the lease of a job that died %v ago", w.since(e.fateAt))
	}
}

func (e *episode) wait(d time.Duration) { e.w.RunTo(e.w.Now + int64(d)) }
func (e *episode) live() bool           { return e.w.primary.end.session(e.session) != nil }
func (e *episode) datable() bool        { return e.kind == plainJob || e.kind == oldJob }

// mustEnd is false if looks are cut short, because newcomers then keep missing hints.
func (e *episode) mustEnd() bool {
	return e.fate == holderDies && e.datable() && e.w.mix.cutShort == 0
}

// lasts leaves time for a new stamp after a clock was set back.
func (e *episode) lasts() time.Duration {
	switch {
	case e.mustEnd():
		return 4 * e.ttl
	case e.fate == holderDies:
		return 2 * e.ttl
	}
	return e.ttl
}

// stepStoreClock keeps stepping while a live holder keeps stamping. Countdowns can end early, but are not set back.
func (e *episode) stepStoreClock() {
	if e.storeStep > 0 || !e.countdowns {
		e.storeAhead += e.storeStep
	}
	if e.fate == holderStays {
		e.w.After(sec, e.stepStoreClock)
	}
}

func (e *episode) storeNs() int64 { return e.w.Wall() + int64(e.storeAhead) }

func (e *episode) restart(from *server) {
	v := from.clone(e.w.newIdentity())
	if !e.countdowns {
		v.Clock.StartedNs = e.storeNs()
	}
	e.w.promote(v, 0)
}

// visit runs one newcomer.
func (e *episode) visit() {
	w, stays, from := e.w, newcomerStays, e.fateAt
	if e.kind != plainJob {
		stays += core.KeepaliveInterval(e.ttl)
	}
	switch {
	case e.event == storeSleeps:
		e.restart(w.primary)
		from = w.Now
	case e.event == storeMoves, e.event != storeStays && e.countdowns, e.kind == oldJob, e.storeStep != 0, e.holderStep != e.newcomersStep:
		from = w.Now // an earlier newcomer may have to stamp the session first
	case e.event != storeStays:
		from = e.eventAt
	}
	e.visitAt = w.Now
	due := e.mustEnd() && w.since(from) > e.ttl
	w.startCopy(tool, func(c *appCopy) {
		c.skew = e.newcomersStep
		if e.fate == holderStays || e.fate == holderCutOff && e.storeStep == 0 { // its own stamp must look old too
			w.After(sec, func() { c.skew += time.Hour })
		}
		w.After(stays, c.Kill)
	})
	if e.wait(stays); due && e.live() {
		w.failf(check.BoundedExpiryProperty, episodeScope, "a newcomer that started more than a lease after the crash did not end it in %v", stays)
	}
	e.watched += stays
}

// tick shows a server the time.
func (e *episode) tick(v *server) {
	if !e.countdowns {
		v.Clock.NowNs = e.storeNs()
	}
	for _, name := range core.SortedKeysWhere(e.deadlines, func(at int64) bool { return at <= e.storeNs() }) {
		_, err := v.Change(&store.Change{Server: v.Identity, Drop: [][2]string{{name, name + "!"}}})
		must(err)
	}
}

func (e *episode) startCountdowns(c *store.Change) {
	for _, name := range core.SortedKeys(c.Countdowns) {
		e.deadlines[name] = e.storeNs() + int64(c.Countdowns[name])
	}
}

// strip makes a call of an old holder like one of release 0.5.
func (e *episode) strip(c *appCopy, what *store.Call) {
	if c == e.holder && e.kind == oldJob && what.Renew != nil {
		what.Renew.Hints, what.Renew.Countdowns = nil, nil
	}
}

// checkExpiry checks that a valid lease ends only if its holder is out of reach, and two pieces of evidence are wrong.
func (e *episode) checkExpiry(id core.SessionID) {
	w, now := e.w, e.holder.now()
	w.probe(probeOverdue)
	twoWrong := e.storeAhead != 0 && (e.newcomersStep > e.holderStep || e.event == storeForgets)
	switch {
	case !e.datable() && e.watched+w.since(e.visitAt) < e.ttl:
		w.failf(check.CountedSilenceProperty, episodeScope, "newcomers ended session %d without watching it for its TTL (%s)", id, e.kind)
	case e.member.Session() != id || e.member.Until(now) <= now:
	case e.fate != holderStays && twoWrong && e.datable():
		w.probe(probeWrongClocks)
	default:
		w.failf(check.ExclusiveLeaseProperty, episodeScope, "session %d expired %v before the end of its lease", id, e.member.Until(now).Sub(now))
	}
}

func (e *episode) Launch(p kernel.Process, _ time.Duration) (Application, *kernel.Process) {
	return e, &p
}

func (e *episode) Declare()                    {}
func (e *episode) Follow([]*core.Record)       {}
func (e *episode) Step(m core.ReplicaMessage)  { e.member.Step(e.holder.now(), m) }
func (e *episode) Close()                      { e.member.Close() }
func (e *episode) Wants(*logpb.ScopeSpec) bool { return true }
func (e *episode) Deaf() bool                  { return false }

func (e *episode) Attach() *lease.Member {
	c := e.holder
	declare := &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{{Id: episodeScope, Kind: "custom"}}}
	e.request(&logpb.Command{RequestId: "declare", Kind: &logpb.Command_DeclareScopes{DeclareScopes: declare}})
	m, err := lease.NewMember(lease.MemberConfig{MemberID: c.Name, Instance: c.Name, TTL: e.ttl, Seed: c.Rand.Uint64()}, c.now())
	must(err)
	must(m.Stand(&logpb.Selector{Id: episodeScope}, 0))
	m.Attached(c.now())
	e.member = m
	return m
}

func (e *episode) request(command *logpb.Command) {
	command.Base = e.holder.replica.Registry().Revision()
	e.holder.request(command, func(*core.Result) {})
}

// Turn begins a run once the member is elected. It hides the changes, whose checks expect the copy's own TTL.
func (e *episode) Turn() lease.MemberEmission {
	c := e.holder
	e.member.Tick(c.now())
	out := e.member.TakeOutput()
	for _, change := range out.Changes {
		if change.Kind == lease.ChangeGained && e.kind != longService {
			begin := &logpb.BeginRun{Session: uint64(e.member.Session()), Scope: episodeScope, Fence: change.Token.Fence, Key: "key"}
			e.request(&logpb.Command{RequestId: "begin", Kind: &logpb.Command_BeginRun{BeginRun: begin}})
		}
	}
	out.Changes = nil
	return out
}
