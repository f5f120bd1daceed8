package sim

import (
	"io"
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/copies"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// LogDirect is direct mode, in which copies of an application share a store and there are no nodes. It has only the
// default scenario.
const LogDirect Log = "direct"

// directRun is a run in the world of package copies. It drives a [World] that has no nodes, and holds only the workload.
// Its members run inside the copies.
type directRun struct {
	randomRun
	fleet *copies.World
}

// newDirectRun prepares a run. t may be nil.
func newDirectRun(o *Options, t *trace) *directRun {
	d, s := &directRun{}, o.Played()
	s.Gossip.FastScopes, s.Deaf = s.Scopes/4, s.Workload.StuckOneIn/2 // an eviction needs another mechanism here, so more members are deaf
	// The fleet does these things itself, or they need nodes.
	s.Twins, s.SafetyOnly = 0, true
	s.Workload.EffectEvery, s.Workload.CloseEvery, s.Workload.ReadEvery, s.Workload.GreedEvery, s.Workload.UpgradeEvery = 0, 0, 0, 0, 0
	s.Workload.ShutdownEvery = 0
	options := copies.Options{
		Seed: o.Seed, Faulty: (s.Duration - s.Quiet).D(), StopAt: o.StopAt,
		Workload: d, FinishMax: s.Workload.FinishMax.D(), Rebalance: s.RebalanceInterval.D(), Batch: s.Limits.Batch,
	}
	if t != nil {
		options.Trace = func(at int64, detail bool, text string) {
			if detail {
				t.write(at, "", text)
			} else {
				t.add(at, "", text)
			}
		}
	}
	d.fleet = copies.New(options)
	w := &World{loop: d.fleet.Loop, driver: d, scenario: s, seed: o.Seed, trace: t, direct: d.fleet}
	d.w, w.checks, w.nemesis, w.workload = w, newChecks(w, o.StopAt), newNemesis(w, nil), newWorkload(w, w.Source("workload"))
	w.members = []*member{newMember(w, 0, 0, w.Source("absent"))} // operators need somebody to name
	return d
}

func (d *directRun) play() Report {
	w, started := d.w, time.Now()
	w.At(int64(w.nemesis.left()), func() { w.nemesis.over = true })
	if left := w.nemesis.left(); w.scenario.Workload.OpenMax > 0 && w.seed%3 == 0 { // the fleet's faults do not reach the workers
		w.At(int64(left/3), func() { w.nemesis.failLoads(left / 2) })
	}
	if w.workload.rng.IntN(3) > 0 { // some rules matter only while nobody appends
		w.workload.operate()
	}
	result := d.fleet.Play()
	s, n := &w.stats, result.Probes
	maps.Copy(s.Probes, n)
	s.Expiries, s.MemberCrashes, s.SnapshotInstalls = n[copies.ProbeExpiry], n[copies.ProbeKill], n[copies.ProbeSnapshot]
	s.EffectsApplied, s.StaleEffectsRefused, s.Reads = n[copies.ProbeEffect], n[copies.ProbeRefusedEffect], n[copies.ProbeRead]
	s.StoreCalls, s.StoreRestarts, s.StoreFailOvers = n[copies.ProbeCall], n[copies.ProbeRestart], n[copies.ProbeFailover]
	s.Jumps, s.Failovers = n[copies.ProbeJump], result.Failovers
	w.checks.violations = append(result.Violations, w.checks.violations...)
	return w.report(time.Since(started))
}

// The world of package copies measures health and failovers itself.
func (*directRun) healthChanged()                   {}
func (*directRun) gained(*member, core.Token)       {}
func (*directRun) lost(*member, core.Token, string) {}

func (*directRun) configureMember(c *lease.MemberConfig) {
	c.Labels[registry.ExitDigestLabel] = registry.ExitDigest(c.MemberID)
	c.RenewalLead, c.Epsilon = 0, core.DefaultEpsilon
}

// Declare is part of [copies.Workload].
func (d *directRun) Declare() { d.w.workload.declareAll() }

// Launch is part of [copies.Workload]. The index of a member decides its zone and its habits.
func (d *directRun) Launch(p kernel.Process, ttl time.Duration) (copies.Application, *kernel.Process) {
	m := newMember(d.w, p.Rand.IntN(6), 0, p.Rand)
	m.process, m.member, m.named, m.ttl = p, p.Name, p.Name, ttl
	m.app.reset()
	d.w.members = append(slices.DeleteFunc(d.w.members, func(o *member) bool { return !o.Up }), m)
	return copyMember{m}, &m.process
}

// Follow is part of [copies.Workload]. It keeps the part of the reference that the workload reads.
func (d *directRun) Follow(records []*core.Record) {
	w, g, ref := d.w, d.fleet.Registry(), &d.w.checks.reference
	for _, r := range records {
		w.count(r)
	}
	w.workload.meetQueue(g)
	had := ref.leaders
	ref.revision, ref.statuses, ref.leaders, ref.scopes, ref.names = g.Revision(), g.Sessions(), map[string]core.Token{}, map[string]*declared{}, nil
	ref.followCordons(g)
	for _, sc := range g.State().Scopes {
		id := sc.Spec.Id
		ref.names, ref.scopes[id] = append(ref.names, id), &declared{}
		if t, led := g.Token(id); led {
			if ref.leaders[id] = t; t.Fence != had[id].Fence {
				w.workload.elected(t)
			}
		}
	}
}

// copyMember is a member as a [copies.Application].
type copyMember struct{ *member }

func (m copyMember) Attach() *lease.Member {
	m.campaign()
	m.app.begin()
	return m.core
}

func (m copyMember) Step(in core.ReplicaMessage) { m.core.Step(m.now(), m.hears(in)) }
func (m copyMember) Deaf() bool                  { return m.deaf() }

func (m copyMember) Close() {
	m.closing = true
	m.core.Close()
}

func (m copyMember) Wants(spec *logpb.ScopeSpec) bool {
	return m.standing.selects(spec) && m.app.readyAt[spec.Id] != never && !m.w.checks.reference.cordonsMember(m.member)
}

func (m copyMember) Turn() lease.MemberEmission {
	inputs, now := m.inbox, m.now()
	m.inbox, m.w.relocatedAt = nil, uint64(m.w.direct.LostAt())
	for i := range inputs {
		inputs[i].act(now)
	}
	m.core.Tick(now)
	out := m.core.TakeOutput()
	m.w.checks.checkFailuresSent(m.core, out.Messages)
	if id := m.core.Session(); id != 0 {
		m.session, m.w.checks.owners[id] = id, m.member
	}
	for i := range out.Changes {
		m.app.changed(&out.Changes[i])
	}
	for i := range out.Messages {
		out.Messages[i].Command = m.authorized(out.Messages[i].Command)
	}
	return out
}

// runWatched is like [Run], and also reports an event that does not end.
func runWatched(o Options) Report {
	if o.Log != LogDirect {
		return playWatched(newWorld(o), hangAfter)
	}
	d := newDirectRun(&o, nil)
	return watch(d.w.loop, d.play, Report{Seed: o.Seed, Scenario: o.Scenario.Name}, hangAfter)
}

// replayDirect is [Options.Replay] in direct mode. Its timeline has no lanes.
func replayDirect(o *Options, r *Report, v *check.Violation, history io.Writer) Replay {
	t, replay := &trace{out: history}, Replay{Violation: v, Timeline: Timeline{End: r.Simulated}}
	repeated := newDirectRun(o, t).play()
	if v != nil {
		replay.Explanation = v.String() + "\n" + t.explain(*v)
	}
	if repeated.Hash != r.Hash {
		replay.Explanation += "\nthe seed ran differently the second time: the run is not deterministic"
	}
	return replay
}
