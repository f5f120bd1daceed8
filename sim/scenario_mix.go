package sim

import (
	"cmp"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core/registry"
)

// The default scenario is swarm testing (Groce et al., ISSTA 2012): each seed switches on a random subset of all
// features and faults. A feature that is left out lets the others reach states that it would prevent, and a feature
// that is added makes no other feature rarer. Seeds also shrink limits and long timers, so that a short run reaches them.

// feature is something that a seed may switch on.
type feature struct {
	name    string
	percent int // of the seeds
	only    Log // empty: any
	// direct means that direct mode has it too. Its faults are those of package copies.
	direct bool
	// unless names earlier features with which the checks could not tell a bug from an injected fault.
	unless []string
	apply  func(m *mix)
}

// mix is a scenario that is being drawn.
type mix struct {
	*Scenario
	log Log
	rng *rand.Rand // of the current feature
}

// features are applied in this order.
func features() []feature {
	return slices.Concat([]feature{
		{name: "sizes", percent: 100, direct: true, apply: mixSizes},
		{name: "lossy network", percent: 35, apply: mixLossyNetwork},
		{name: "distances and leases", percent: 35, apply: func(m *mix) { m.varyDistances(m.rng) }},
		{name: "fast heartbeats", percent: 70, only: LogRaft, apply: func(m *mix) { m.MinHeartbeatInterval = Duration(20 * ms) }},
		{name: "short lease", percent: 25, only: LogRaft, unless: []string{"distances and leases"}, apply: mixShortLease},
		{name: "patience", percent: 100, unless: []string{"distances and leases", "short lease"}, apply: func(m *mix) { m.fitPatience() }},
		{name: "clocks at the bound", percent: 35, apply: func(m *mix) { m.Clocks.Edge = true }},
		{name: "clocks beyond the bound", percent: 4, apply: func(m *mix) { m.Clocks = Clocks{MaxPPM: 400_000, Beyond: true} }},
		{name: "alike names", percent: 20, direct: true, apply: func(m *mix) { m.AlikeNames = true }},
		{name: "selectors", percent: 40, direct: true, unless: []string{"alike names"}, apply: func(m *mix) { m.Selective = true }},
		{name: "gossip", percent: 60, apply: mixGossip},

		{name: "operators", percent: 100, direct: true, apply: mixOperators},
		{name: "options", percent: 60, direct: true, apply: func(m *mix) { m.Workload.AllOptions = true }},
		{name: "preparing", percent: 50, direct: true, apply: func(m *mix) { m.Prepares = true }},
		{name: "slow leaders", percent: 50, direct: true, apply: mixSlowLeaders},
		{name: "evictions", percent: 25, direct: true, apply: func(m *mix) { m.Workload.EvictEvery = m.between(150*ms, 5*sec) }},
		{name: "greedy member", percent: 15, apply: func(m *mix) { m.Workload.GreedEvery = m.between(2*sec, 10*sec) }},
		{name: "refused commands", percent: 40, direct: true, apply: func(m *mix) { m.Workload.RefusedEvery = m.between(100*ms, sec) }},
		{name: "jobs", percent: 40, direct: true, apply: mixJobs},
		{name: "Kubernetes Leases", percent: 30, apply: func(m *mix) { m.Electors = 2 + m.rng.IntN(3) }},
		{name: "scopes on demand", percent: 35, direct: true, apply: mixDemand},
		{name: "witnesses", percent: 30, apply: func(m *mix) { m.always(fault("member-witnessed", 4*sec, 100*ms, 5*sec)) }},
		{name: "upgrades", percent: 30, apply: mixUpgrades},
		{name: "node changes", percent: 20, only: LogRaft, apply: mixNodeChanges},
		{name: "named processes", percent: 20, direct: true, apply: mixProcesses},
		{name: "coordinators", percent: 20, direct: true, apply: mixCoordinators},
		{name: "zones", percent: 20, direct: true, apply: mixZones},
		{name: "sharded service", percent: 12, direct: true, unless: []string{"alike names"}, apply: mixShards},
		{name: "reporting workers", percent: 25, direct: true, unless: []string{"alike names"}, apply: mixWorkers},
		{name: "small guards", percent: 30, apply: func(m *mix) { m.GuardMarks = 1 + m.rng.IntN(4) }},
		{name: "small limits", percent: 45, only: LogRaft, apply: mixLimits},
		{name: "small job limits", percent: 50, only: LogRaft, apply: mixJobLimits},
		{name: "small batches", percent: 40, direct: true, apply: mixBatches},
		{name: "takes", percent: 25, apply: mixTakes},
	}, faultFeatures())
}

// faultFeatures are the families of faults that need a certain world.
func faultFeatures() []feature {
	return []feature{
		{name: "common faults", percent: 100, apply: mixCommonFaults},
		{name: "late decisions", percent: 25, apply: func(m *mix) { m.some(50, decisionFaults()...) }},
		{name: "deposed registrar", percent: 10, apply: mixDeposedRegistrar},
		{name: "contested elections", percent: 6, only: LogRaft, apply: mixContestedElections},
		{name: "lost cancels", percent: 5, only: LogRaft, apply: mixLostCancels},
		{name: "fence jump", percent: 10, only: LogRaft, unless: []string{"node changes"}, apply: func(m *mix) {
			m.always(fault("fence-jump", 20*sec, 0, 0))
		}},
		{name: "restored disks", percent: 18, only: LogRaft, unless: []string{"node changes", "fence jump"}, apply: mixRestoredDisks},
		{name: "damaged disks", percent: 35, only: LogRaft, unless: []string{"node changes", "restored disks"}, apply: func(m *mix) {
			m.always(fault("disk-damaged", 4*sec, 300*ms, 2*sec))
		}},
		{name: "lost tails", percent: 30, only: LogRaft, unless: []string{"node changes", "restored disks"}, apply: func(m *mix) {
			m.always(fault("disk-loses-tail", 6*sec, 200*ms, 2*sec))
		}},
		{name: "minorities", percent: 25, only: LogRaft, apply: mixMinorities},
		{name: "wiped disks", percent: 8, only: LogRaft, unless: []string{"node changes", "restored disks"}, apply: func(m *mix) {
			m.SafetyOnly = true
			m.always(fault("voter-wiped", 15*sec, 0, 0))
		}},
		{name: "store faults", percent: 85, only: LogCAS, apply: mixStoreFaults},
		{name: "store failovers", percent: 25, only: LogCAS, apply: func(m *mix) {
			m.some(70, fault("store-fail-over", 5*sec, 0, 3*sec), fault("store-two-fail-overs", 4*sec, sec, 3*sec))
		}},
		{name: "store loses writes", percent: 25, only: LogCAS, apply: func(m *mix) {
			m.always(fault("store-lost-writes", 15*sec, 0, 3*sec))
			m.some(40, fault("store-blackout", 20*sec, 0, sec), fault("store-wiped-mark", 20*sec, 0, 0))
		}},
		{name: "store loses data", percent: 10, only: LogCAS, apply: func(m *mix) { m.always(fault(damageFault, 3*sec, ms, 2*sec)) }},
		{name: "old release", percent: 15, unless: []string{"upgrades"}, apply: mixOldRelease},
		{name: "pace", percent: 100, apply: mixPace},
		{name: "slow nodes", percent: 12, apply: mixSlowNodes},
	}
}

func drawnScenario() Scenario {
	s := baseline("default", "each seed mixes a random subset of all features and faults, and shrinks limits and timers")
	s.Duration, s.Quiet, s.drawn = Duration(40*sec), Duration(12*sec), true
	return s
}

// draw returns the scenario that a seed plays by default. Each feature has its own random source, so that a new feature
// changes no other feature's choices.
func draw(seed uint64, log Log, length Duration) Scenario {
	s := drawnScenario()
	s.drawn = false
	log = cmp.Or(log, LogRaft)
	on := map[string]bool{}
	for _, f := range features() {
		name := fnv.New64a()
		_, _ = name.Write([]byte(f.name + string(log))) // it cannot fail
		m := mix{&s, log, rand.New(rand.NewPCG(seed, name.Sum64()))}
		excluded := f.only != "" && f.only != log || log == LogDirect && !f.direct ||
			slices.ContainsFunc(f.unless, func(other string) bool { return on[other] })
		if !excluded && m.chance(f.percent) {
			on[f.name] = true
			f.apply(&m)
		}
	}
	if log == LogDirect {
		s.Faults = nil
	}
	if length > 0 {
		s.Duration, s.Quiet = length, min(s.Quiet, length/2)
	}
	return s
}

func (m *mix) chance(percent int) bool { return m.rng.IntN(100) < percent }

func (m *mix) between(least, most time.Duration) Duration {
	return Duration(between(least, most, m.rng))
}

// maybe is like between, but returns 0 for a quarter of the seeds.
func (m *mix) maybe(least, most time.Duration) Duration {
	if m.chance(25) {
		return 0
	}
	return m.between(least, most)
}

func pick[T any](rng *rand.Rand, among ...T) T { return among[rng.IntN(len(among))] }

func (m *mix) always(faults ...FaultRate) { m.some(100, faults...) }

// some adds each fault with a chance, at half, once or twice its interval.
func (m *mix) some(percent int, faults ...FaultRate) {
	for _, f := range faults {
		if m.chance(percent) {
			f.Every = f.Every * pick[Duration](m.rng, 1, 2, 4) / 2
			m.Faults = append(m.Faults, f)
		}
	}
}

func mixSizes(m *mix) {
	m.Replicas = pick(m.rng, 1, 2, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5)
	m.Members, m.Scopes = 2+m.rng.IntN(4), 2+m.rng.IntN(12)
	m.TTL = Duration(pick(m.rng, sec, 2*sec, 2*sec))
	m.SnapshotEntries = pick[uint64](m.rng, 10, 40, 150, 10_000)
	m.FormationMembers, m.ViewBytes = m.rng.IntN(3), pick(m.rng, 1, 350, 2_000, 0)
	m.RebalanceInterval = Duration(pick(m.rng, -1, 300*ms, 0, 0))
}

func mixLossyNetwork(m *mix) {
	m.Network.Loss, m.Network.Duplicate = m.rng.IntN(10), m.rng.IntN(20)
	m.Network.Late, m.Network.LateMax = m.rng.IntN(10), 3*m.TTL.D()
}

// mixShortLease gives one member a TTL that makes the nodes hurry.
func mixShortLease(m *mix) {
	m.MinHeartbeatInterval = Duration(pick(m.rng, 20*ms, 20*ms, 40*ms))
	m.TTLs = slices.Repeat([]Duration{m.TTL}, m.Members)
	m.TTLs[m.rng.IntN(m.Members)] = m.between(200*ms, 500*ms)
	m.SafetyOnly = m.Network.Loss+m.Network.Late > 0 // such a lease does not outlast a few lost keepalives
	m.some(80, fault("disks-stall", 3*sec, 50*ms, pick(m.rng, 400*ms, 400*ms, 1500*ms)), fault("isolate-registrar", 6*sec, 100*ms, sec))
}

func mixGossip(m *mix) {
	m.Gossip = honestGossip()
	m.Gossip.FastScopes = m.rng.IntN(m.Scopes)
	m.some(pick(m.rng, 0, 20, 60), gossipFaults()...)
}

func mixOperators(m *mix) {
	w := &m.Workload
	w.TransferEvery, w.CancelEvery, w.CordonEvery = m.maybe(300*ms, 5*sec), m.maybe(500*ms, 10*sec), m.maybe(2*sec, 15*sec)
	w.RetireEvery, w.ReadEvery = m.maybe(sec, 15*sec), m.between(300*ms, 3*sec)
	w.ResignEvery, w.CloseEvery, w.WithinMax = m.maybe(2*sec, 30*sec), m.maybe(10*sec, time.Minute), m.maybe(300*ms, 4*sec)
}

func mixSlowLeaders(m *mix) {
	m.Workload.FinishMax, m.Workload.StuckOneIn = m.between(sec, 8*sec), m.rng.IntN(6)
	if m.chance(25) {
		m.Deaf = 1
	}
}

func mixDemand(m *mix) {
	m.Workload.DemandEvery, m.CollectInterval = m.between(500*ms, 3*sec), m.between(500*ms, 5*sec)
	m.ScopeQuota = pick(m.rng, 0, 1, 2, 3)
	m.Selective = !m.AlikeNames && m.chance(80) // a member that campaigns for everything makes these scopes permanent
	m.some(80, fault("wall-leap", 8*sec, 0, 0))
}

func mixNodeChanges(m *mix) {
	m.Replicas = min(max(m.Replicas, 2), 4)
	m.Spares, m.Workload.NodesEvery = 5, m.between(800*ms, 4*sec)
	m.some(60, fault("split-at-members", 3*sec, sec, 4*sec))
}

// mixLimits shrinks some of the registry's limits. Over an external store they must keep their defaults.
func mixLimits(m *mix) {
	maybe := func(n int) int { return n * m.rng.IntN(2) }
	m.Limits = registry.Limits{
		Sessions: maybe(m.Members + m.rng.IntN(2)), Replies: maybe(20 + m.rng.IntN(60)), History: maybe(10 + m.rng.IntN(60)),
		Elections: maybe(1 + m.rng.IntN(m.Scopes)), Leads: maybe(1 + m.rng.IntN(m.Scopes)),
	}
	if m.Workload.DemandEvery == 0 { // candidacies have another limit, which cannot be lowered
		m.Limits.Scopes = maybe(m.Scopes + 1)
	}
}

func mixCommonFaults(m *mix) {
	m.some(pick(m.rng, 5, 15, 30, 50), slices.Concat(allFaults(), []FaultRate{
		fault("all-crash", 20*sec, 0, 0),
		fault("registrar-stalls", 8*sec, sec, 3*sec),
		fault("slow-registrar-disk", 10*sec, 200*ms, 3*sec),
		fault("nodes-stand-still", 3*sec, 30*ms, 170*ms),
		fault("deaf-registrar", 12*sec, 500*ms, 6*sec),
		fault("lagging-replica", 8*sec, sec, 6*sec),
		fault("wall-leap", 10*sec, 0, 0),
	})...)
	// Takeovers and expiries are where most rules of the protocol apply.
	m.some(40, fault("isolate-registrar", 6*sec, 300*ms, 2*sec), fault("isolate-member", 5*sec, 500*ms, 4*sec), fault("replica-crash", 6*sec, 0, 0))
}

func decisionFaults() []FaultRate {
	return []FaultRate{
		fault("black-hole-at-decision", 2*sec, 50*ms, 1500*ms),
		fault("black-hole-at-expiry", 2*sec, 20*ms, 500*ms),
		fault("black-hole", 6*sec, 300*ms, 2500*ms),
		fault("delay-member", 2*sec, sec, 2500*ms),
		fault("member-pause", 1500*ms, 800*ms, 2600*ms),
	}
}

func mixDeposedRegistrar(m *mix) {
	m.Patience, m.SafetyOnly = Duration(5*sec), true
	m.always(fault("pause-at-check", 4*sec, 700*ms, 2*sec), fault("member-one-replica", 3*sec, sec, 4*sec))
}

func mixContestedElections(m *mix) {
	s := contestedElections()
	m.Network, m.SyncMin, m.SyncMax, m.SafetyOnly = s.Network, s.SyncMin, s.SyncMax, true
	m.always(s.Faults...)
}

func mixLostCancels(m *mix) {
	m.SafetyOnly = true
	m.always(lostCancels().Faults...)
}

func mixRestoredDisks(m *mix) {
	m.Replicas, m.SafetyOnly = max(m.Replicas, 3), true
	if m.chance(33) {
		m.always(restores().Faults[0], fault("isolate-registrar", 4*sec, 700*ms, 2*sec))
		return
	}
	m.SnapshotEntries = 10_000 // the entries that prove a rollback stay in the log
	m.always(fault("disk-rolled-back", 3*sec, sec, 6*sec), fault("isolate-registrar", 4*sec, 700*ms, 2*sec))
}

func mixMinorities(m *mix) {
	m.Replicas = max(m.Replicas, 4+m.rng.IntN(2)-min(m.Spares, 1))
	m.always(fault("registrar-in-minority", 6*sec, 500*ms, 2*sec))
}

// mixSlowNodes throttles a node or two, and silences others meanwhile.
func mixSlowNodes(m *mix) {
	m.always(fault(pick(m.rng, "replica-throttled", "registrar-throttled"), 8*sec, 6*sec, 20*sec), fault("replica-pause", 5*sec, 700*ms, 2*sec))
}

func mixStoreFaults(m *mix) {
	m.Store.KeepsIdentity = m.chance(50)
	m.some(pick(m.rng, 20, 50), storeTroubles()...)
}

// mixPace slows all faults down if there are so many that the cluster would never work.
func mixPace(m *mix) {
	var perSecond float64
	for _, f := range m.Faults {
		perSecond += 1 / f.Every.D().Seconds()
	}
	slower := max(1, perSecond/pick(m.rng, 0.4, 1, 1, 2))
	for i := range m.Faults {
		every := min(time.Duration(float64(m.Faults[i].Every)*slower), (m.Duration - m.Quiet).D())
		m.Faults[i].Every = Duration(every.Round(ms))
	}
}
