package sim

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// Duration is a time.Duration that scenario files write like "1.5s".
type Duration time.Duration

// D converts d to a time.Duration.
func (d Duration) D() time.Duration { return time.Duration(d) }

func (d Duration) MarshalJSON() ([]byte, error) { return json.Marshal(d.D().String()) }

func (d *Duration) UnmarshalJSON(b []byte) error {
	var s string
	if err := json.Unmarshal(b, &s); err != nil {
		return fmt.Errorf("want a duration like \"1.5s\": %w", err)
	}
	v, err := time.ParseDuration(s)
	*d = Duration(v)
	return err
}

// Scenario describes a world and its faults.
type Scenario struct {
	Name  string
	About string

	Replicas, Members, Scopes, Resources, Subscribers int
	// Spares are machines that may become nodes of the registry; 0: the nodes never change.
	Spares int

	// Duration is the simulated length. Its last part, Quiet, has no faults, so that
	// everything that must happen in the end has enough time.
	Duration, Quiet Duration

	TTL Duration
	// TTLs are those of the members, in turn; empty: each has TTL.
	TTLs []Duration
	// Patience is how long a member with that TTL waits for any message before it tries
	// another replica; with another TTL it waits in proportion.
	Patience          Duration
	Epsilon           core.Epsilon
	FormationMembers  int
	Deaf              int  // so many members never read what they are asked
	Prepares          bool // half of the members prepare before they take a scope over
	SnapshotEntries   uint64
	RebalanceInterval Duration
	ElectionTimeout   Duration // 0: core's
	HeartbeatInterval Duration // 0: a sixth of the election timeout
	ViewBytes         int
	Limits            registry.Limits
	// AlikeNames gives scopes and members names that differ only by case, by a dot or a dash,
	// or where one is a prefix of another. Members then also stand for single scopes and
	// namespaces.
	AlikeNames bool

	Clocks  Clocks
	Network Quality
	// Far is the longest delay by distance between two machines, added to that of Network.
	// Each pair has its own, in each direction. 0: all are near.
	Far    Duration
	Store  StoreSetup
	Gossip GossipSetup
	// SyncMin and SyncMax bound the duration of a write to disk.
	SyncMin, SyncMax Duration

	Workload Workload
	Faults   []FaultRate

	// SafetyOnly says that the network, the disks or the faults are too bad for the liveness
	// bounds; these are not checked then.
	SafetyOnly bool

	// vary changes a scenario by seed; varyStore does so only over an external store.
	vary, varyStore func(s *Scenario, rng *rand.Rand)

	// only is the one log that the scenario is for; empty: any.
	only Log

	// drawn says that each seed plays another scenario, of this length unless it is 0.
	drawn  bool
	length Duration
}

// StoreSetup describes an external store, if the log is in one.
type StoreSetup struct {
	// ServeMin and ServeMax bound the duration of a call on the server.
	ServeMin, ServeMax Duration
	// KeepsIdentity says that the server keeps its identity after a restart.
	KeepsIdentity bool
}

// Clocks describes the clocks of processes.
type Clocks struct {
	// MaxPPM bounds the rate error in parts per million.
	MaxPPM int64
	// Edge gives every clock the largest error, fast or slow.
	Edge bool
	// Beyond says that clocks may exceed Epsilon: then only what fences guarantee is checked.
	Beyond bool
}

func (c Clocks) rate(rng *rand.Rand) int64 {
	switch {
	case c.MaxPPM == 0:
		return 0
	case c.Edge:
		return c.MaxPPM * int64(2*rng.IntN(2)-1)
	}
	return rng.Int64N(2*c.MaxPPM+1) - c.MaxPPM
}

// Workload holds the mean interval of each action; 0: never.
type Workload struct {
	EffectEvery Duration // per member
	ResignEvery Duration // per member
	CloseEvery  Duration // per member
	FinishMax   Duration // the longest a holder takes to finish when asked
	StuckOneIn  int      // one in so many holders does not finish for up to 10 s; 0: none
	WithinMax   Duration // half of the transfers give the holder up to this long, some no time at all; 0: none

	TransferEvery Duration
	CancelEvery   Duration
	CordonEvery   Duration
	RetireEvery   Duration
	ReadEvery     Duration
	EvictEvery    Duration // the next scope, in turn, is taken from its leader at once
	GreedEvery    Duration // one member asks for more sessions than its quota allows, all at once
	NodesEvery    Duration // a change of nodes; needs Spares
}

// FaultRate is the mean interval of a fault, and how long it lasts.
type FaultRate struct {
	Fault    string
	Every    Duration
	Min, Max Duration
	Steady   bool // at exactly each Every, not around it
}

// baseline is a world of three replicas and four members without faults.
func baseline(name, about string) Scenario {
	return Scenario{
		Name: name, About: about,
		Replicas: 3, Members: 4, Scopes: 12, Resources: 2, Subscribers: 2,
		Duration: Duration(time.Minute), Quiet: Duration(15 * time.Second),
		TTL: Duration(core.DefaultTTL), Patience: Duration(800 * ms), Epsilon: core.DefaultEpsilon, FormationMembers: 2, ViewBytes: 350, // two scopes: most views come in parts
		Clocks:  Clocks{MaxPPM: 9_900},
		Network: Quality{DelayMin: 200 * time.Microsecond, DelayMax: 3 * time.Millisecond},
		Store:   StoreSetup{ServeMin: Duration(100 * time.Microsecond), ServeMax: Duration(4 * time.Millisecond)},
		SyncMin: Duration(200 * time.Microsecond), SyncMax: Duration(5 * time.Millisecond),
		Workload: Workload{
			EffectEvery: Duration(700 * time.Millisecond), ResignEvery: Duration(20 * time.Second), FinishMax: Duration(800 * time.Millisecond),
			TransferEvery: Duration(4 * time.Second), CancelEvery: Duration(12 * time.Second), CordonEvery: Duration(15 * time.Second),
			RetireEvery: Duration(6 * time.Second), ReadEvery: Duration(time.Second),
		},
	}
}

func fault(name string, every, shortest, longest time.Duration) FaultRate {
	return FaultRate{Fault: name, Every: Duration(every), Min: Duration(shortest), Max: Duration(longest)}
}

const (
	ms  = time.Millisecond
	sec = time.Second
)

// Scenarios lists the named scenarios.
func Scenarios() []Scenario {
	return []Scenario{
		drawnScenario(), everything(), steady(), registrarChurn(), clockEdge(), clockBeyond(), partitions(), crashes(), slowDisk(),
		handOver(), retireRedeclare(), laggingReplica(), lostViews(), snapshots(), oneWayCut(), stableRegistrar(), standStills(), silentMembers(), stalls(),
		contestedElections(), lateDecisions(), lateExpiries(), lostCancels(), deposedRegistrar(), stalledReceipts(),
		stuckHolders(), evictions(), greedyMember(), noGossip(), gossipLies(), nodeChurn(), lostDisks(), storeFaults(), storeRestarts(), storeFailOvers(), storeQuickFailOvers(), storeLostWrites(),
	}
}

// ScenarioByName finds a named scenario.
func ScenarioByName(name string) (Scenario, error) {
	for _, s := range Scenarios() {
		if s.Name == name {
			return s, nil
		}
	}
	return Scenario{}, fmt.Errorf("no scenario is named %q; simrun scenarios lists them", name)
}

// On reports whether the scenario can be run over a log; an error says why not.
func (s *Scenario) On(log Log) error {
	if log == "" {
		log = LogRaft
	}
	if s.only != "" && s.only != log {
		return fmt.Errorf("scenario %q is about the log %q", s.Name, s.only)
	}
	for _, f := range s.Faults {
		if log == LogRaft && ofStore(f.Fault) {
			return fmt.Errorf("scenario %q: the fault %q needs an external store: --log cas", s.Name, f.Fault)
		}
	}
	return nil
}

// forSeed returns the scenario as this seed plays it over a log.
func (s Scenario) forSeed(seed uint64, log Log) Scenario {
	if s.drawn {
		return draw(seed, log, s.length)
	}
	if s.vary != nil {
		s.Faults = slices.Clone(s.Faults) // other seeds vary theirs concurrently
		s.vary(&s, rand.New(rand.NewPCG(seed, 0x5ce7a210)))
		s.vary = nil
	}
	if s.varyStore != nil && log == LogCAS {
		s.Faults = slices.Clone(s.Faults)
		s.varyStore(&s, rand.New(rand.NewPCG(seed, 0x5707e)))
	}
	s.varyStore = nil
	return s
}

func steady() Scenario {
	return baseline("steady", "no faults at all: members come, lead and hand over")
}

// allFaults are all faults that leave the clocks within Epsilon.
func allFaults() []FaultRate {
	return []FaultRate{
		fault("replica-crash", 9*sec, 100*ms, 4*sec),
		fault("replica-crash-at-port", 9*sec, 100*ms, 4*sec),
		fault("replica-pause", 10*sec, 100*ms, 5*sec),
		fault("replica-stalls", 12*sec, 1*sec, 6*sec),
		fault("replica-reboot", 25*sec, 0, 0),
		fault("isolate-registrar", 8*sec, 300*ms, 4*sec),
		fault("isolate-replica", 10*sec, 300*ms, 6*sec),
		fault("one-way-registrar", 12*sec, 300*ms, 5*sec),
		fault("one-way-link", 8*sec, 300*ms, 6*sec),
		fault("flapping-link", 9*sec, 300*ms, 6*sec),
		fault("split", 15*sec, 300*ms, 5*sec),
		fault("isolate-member", 8*sec, 300*ms, 6*sec),
		fault("member-one-replica", 10*sec, 500*ms, 8*sec),
		fault("member-crash", 9*sec, 0, 0),
		fault("member-pause", 7*sec, 300*ms, 6*sec),
		fault("member-stalls", 10*sec, 1*sec, 6*sec),
		fault("storm", 9*sec, 500*ms, 5*sec),
		fault("slow-disk", 10*sec, 500*ms, 5*sec),
		fault("disk-error", 25*sec, 0, 0),
		fault("resource-restart", 8*sec, 100*ms, 2*sec),
		fault("clock-rate", 10*sec, 0, 0),
		fault("wall-jump", 20*sec, 0, 0),
		fault("hand-over", 20*sec, 0, 0),
	}
}

func everything() Scenario {
	s := baseline("everything", "a mix of faults, sizes and settings that differs by seed")
	s.vary = func(s *Scenario, rng *rand.Rand) {
		s.Faults = chosen(allFaults(), rng)
		varySizes(s, rng)
		s.Network.Loss, s.Network.Duplicate = rng.IntN(10), rng.IntN(20)
		s.Network.Late, s.Network.LateMax = rng.IntN(10), 3*s.TTL.D()
		s.Clocks.Edge = rng.IntN(3) == 0
		s.Workload.CloseEvery = Duration(30 * sec)
		s.Prepares = rng.IntN(2) == 0
		s.Workload.StuckOneIn, s.Workload.WithinMax = rng.IntN(6), Duration(rng.IntN(3))*Duration(sec)
		s.Gossip = honestGossip()
	}
	s.varyStore = func(s *Scenario, rng *rand.Rand) {
		s.Faults = append(s.Faults, chosen(storeTroubles(), rng)...)
		s.Store.KeepsIdentity = rng.IntN(2) == 0
	}
	return s
}

// chosen returns about half of the faults, each at half, once or twice its interval.
func chosen(faults []FaultRate, rng *rand.Rand) []FaultRate {
	var some []FaultRate
	for _, f := range faults {
		if rng.IntN(2) == 0 {
			f.Every = Duration(float64(f.Every) * []float64{0.5, 1, 2}[rng.IntN(3)])
			some = append(some, f)
		}
	}
	return some
}

func varySizes(s *Scenario, rng *rand.Rand) {
	if rng.IntN(6) == 0 {
		s.Replicas = 5
	}
	s.Members = 2 + rng.IntN(4)
	s.Scopes = 3 + rng.IntN(14)
	s.TTL = []Duration{Duration(sec), Duration(2 * sec), Duration(2 * sec), Duration(2 * sec)}[rng.IntN(4)]
	s.SnapshotEntries = []uint64{5, 20, 100, 10_000}[rng.IntN(4)]
	s.FormationMembers = rng.IntN(3)
}

func registrarChurn() Scenario {
	s := baseline("registrar-churn", "the registrar is cut off again and again, for 0.3 to 1.5 TTL, over a network that delivers late")
	s.Faults = []FaultRate{
		fault("isolate-registrar", 1600*ms, 300*ms, 2200*ms),
		fault("replica-stalls", 9*sec, 2*sec, 6*sec),
		fault("storm", 6*sec, 1*sec, 4*sec),
		fault("member-pause", 4*sec, 500*ms, 3*sec),
		fault("isolate-member", 4*sec, 500*ms, 2500*ms),
		fault("member-crash", 15*sec, 0, 0),
		fault("slow-disk", 15*sec, 500*ms, 2*sec),
	}
	s.Network.Late, s.Network.LateMax = 30, 5*sec
	s.vary = func(s *Scenario, rng *rand.Rand) {
		s.Faults[0].Every = Duration(time.Duration(600+rng.IntN(2600)) * ms)
		s.Faults = append(s.Faults[:1:1], chosen(s.Faults[1:], rng)...)
		s.Network.Late = rng.IntN(60)
		s.Clocks.Edge = rng.IntN(2) == 0
	}
	return s
}

func silentMembers() Scenario {
	s := baseline("silent-members", "members die while the registrar changes in steady rhythm, and nothing else is wrong")
	s.Faults = []FaultRate{
		fault("member-crash", 4*sec, 0, 0),
		fault("isolate-registrar", 1900*ms, 700*ms, 700*ms),
	}
	s.Quiet = Duration(10 * sec)
	s.vary = func(s *Scenario, rng *rand.Rand) {
		rhythm := fault("isolate-registrar", time.Duration(1700+rng.IntN(400))*ms, 700*ms, 700*ms)
		rhythm.Steady = true
		s.Faults = []FaultRate{s.Faults[0], rhythm}
	}
	return s
}

func clockEdge() Scenario {
	s := baseline("clock-edge", "every clock at one end of the agreed bound, members and registrars falling silent")
	s.Clocks = Clocks{MaxPPM: 10_000, Edge: true}
	s.Network = Quality{DelayMin: 50 * time.Microsecond, DelayMax: 500 * time.Microsecond}
	s.Faults = []FaultRate{
		fault("member-pause", 4*sec, 1*sec, 5*sec),
		fault("isolate-member", 4*sec, 1*sec, 5*sec),
		fault("isolate-registrar", 10*sec, 1*sec, 4*sec),
		fault("clock-rate", 5*sec, 0, 0),
	}
	return s
}

func clockBeyond() Scenario {
	s := baseline("clock-beyond", "clocks that break the agreed bound by far: two may believe, no resource takes the older after the newer")
	s.Clocks = Clocks{MaxPPM: 400_000, Beyond: true}
	s.Faults = []FaultRate{
		fault("member-pause", 4*sec, 1*sec, 6*sec),
		fault("isolate-member", 4*sec, 1*sec, 6*sec),
		fault("isolate-registrar", 8*sec, 1*sec, 4*sec),
		fault("clock-rate", 3*sec, 0, 0),
		fault("resource-restart", 5*sec, 100*ms, 2*sec),
		fault("replica-crash", 10*sec, 100*ms, 3*sec),
	}
	return s
}

func partitions() Scenario {
	s := baseline("partitions", "links cut in one or both directions: the registrar, a minority, a member from all replicas but one")
	s.Faults = []FaultRate{
		fault("isolate-registrar", 5*sec, 300*ms, 4*sec),
		fault("isolate-replica", 6*sec, 300*ms, 6*sec),
		fault("one-way-registrar", 7*sec, 300*ms, 6*sec),
		fault("one-way-link", 3*sec, 300*ms, 6*sec),
		fault("flapping-link", 4*sec, 300*ms, 8*sec),
		fault("split", 9*sec, 300*ms, 5*sec),
		fault("isolate-member", 5*sec, 300*ms, 6*sec),
		fault("member-one-replica", 5*sec, 500*ms, 8*sec),
		fault("storm", 9*sec, 500*ms, 5*sec),
	}
	return s
}

func oneWayCut() Scenario {
	s := baseline("one-way-cut", "the registrar still speaks and no longer hears")
	s.Faults = []FaultRate{fault("deaf-registrar", 14*sec, 8*sec, 10*sec)}
	return s
}

func stableRegistrar() Scenario {
	s := baseline("stable-registrar", "the connections between the registrar and another replica end again and again; now and then it is asked to go, or dies")
	s.Faults = []FaultRate{fault("flapping-link", 12*sec, 5*sec, 12*sec), fault("hand-over", 20*sec, 0, 0), fault("replica-crash", 30*sec, 0, 0)}
	return s
}

func standStills() Scenario {
	s := baseline("stand-stills", "all replicas stand still for a moment, again and again, and wake one after another; sessions are short and scopes fail over fast")
	s.TTL, s.Gossip = Duration(500*ms), honestGossip()
	s.Gossip.FastScopes = s.Scopes
	s.Faults = []FaultRate{fault("nodes-stand-still", 700*ms, 30*ms, 170*ms), fault("member-crash", 30*sec, 0, 0)}
	return s
}

func crashes() Scenario {
	s := baseline("crashes", "processes die at any port call, amid writes, and come back from what their disk kept")
	s.SnapshotEntries = 40
	s.SyncMax = Duration(20 * ms)
	s.Faults = []FaultRate{
		fault("replica-crash", 3*sec, 50*ms, 2*sec),
		fault("replica-crash-at-port", 2*sec, 50*ms, 2*sec),
		fault("replica-reboot", 15*sec, 0, 0),
		fault("all-crash", 15*sec, 50*ms, 1*sec),
		fault("disk-error", 12*sec, 0, 0),
		fault("isolate-replica", 5*sec, 200*ms, 3*sec),
		fault("isolate-registrar", 6*sec, 200*ms, 2*sec),
		fault("member-crash", 6*sec, 0, 0),
		fault("resource-restart", 4*sec, 100*ms, 1*sec),
	}
	return s
}

func slowDisk() Scenario {
	s := baseline("slow-disk", "disks that take up to seconds to sync, the registrar's too")
	s.Faults = []FaultRate{
		fault("slow-disk", 3*sec, 1*sec, 6*sec),
		fault("slow-registrar-disk", 5*sec, 1*sec, 5*sec),
		fault("member-pause", 6*sec, 500*ms, 4*sec),
		fault("isolate-member", 6*sec, 500*ms, 4*sec),
	}
	return s
}

func handOver() Scenario {
	s := baseline("hand-over", "scopes handed over all the time: transfers, cancels, drains, resignations, closes, holders cut off meanwhile")
	s.Workload = Workload{
		EffectEvery: Duration(700 * ms), ResignEvery: Duration(4 * sec), CloseEvery: Duration(15 * sec), FinishMax: Duration(1500 * ms),
		TransferEvery: Duration(500 * ms), CancelEvery: Duration(1500 * ms), CordonEvery: Duration(4 * sec),
		RetireEvery: Duration(5 * sec), ReadEvery: Duration(2 * sec),
	}
	s.Faults = []FaultRate{
		fault("isolate-member", 4*sec, 300*ms, 4*sec),
		fault("member-one-replica", 5*sec, 500*ms, 5*sec),
		fault("member-pause", 6*sec, 300*ms, 3*sec),
		fault("isolate-replica", 6*sec, 500*ms, 4*sec),
		fault("hand-over", 9*sec, 0, 0),
		fault("storm", 8*sec, 500*ms, 3*sec),
	}
	return s
}

func stuckHolders() Scenario {
	s := baseline("stuck-holders", "holders do not finish, or never read what they are asked, and are told to let go")
	s.Prepares = true
	s.Deaf, s.Quiet = 1, Duration(25*sec) // holders count as untroubled after some time only
	s.Workload.TransferEvery, s.Workload.WithinMax, s.Workload.StuckOneIn = Duration(sec), Duration(2*sec), 3
	s.Faults = []FaultRate{
		fault("member-pause", 6*sec, 300*ms, 3*sec),
		fault("isolate-member", 8*sec, 300*ms, 4*sec),
		fault("isolate-registrar", 12*sec, 500*ms, 3*sec),
		fault("hand-over", 9*sec, 0, 0),
	}
	return s
}

func evictions() Scenario {
	s := baseline("evictions", "one member is evicted from scope after scope, so that an eviction is always pending")
	s.Members, s.FormationMembers, s.Scopes, s.Subscribers = 1, 1, 24, 0
	s.Duration, s.Quiet, s.TTL, s.Gossip = Duration(20*sec), Duration(5*sec), Duration(sec), honestGossip()
	s.ViewBytes = core.MaxViewBytes
	s.Network.DelayMin, s.Network.DelayMax = 15*ms, 20*ms
	s.Workload = Workload{EffectEvery: Duration(700 * ms), EvictEvery: Duration(25 * ms)}
	return s
}

func greedyMember() Scenario {
	s := baseline("greedy-member", "a member asks all replicas at once for more sessions than its quota allows")
	s.Workload.GreedEvery = Duration(2 * sec)
	s.Faults = []FaultRate{fault("isolate-registrar", 12*sec, 500*ms, 3*sec), fault("replica-crash", 15*sec, 50*ms, 2*sec)}
	return s
}

func retireRedeclare() Scenario {
	s := baseline("retire-redeclare", "scopes are retired and declared again at once while their holders are cut off")
	s.Workload.RetireEvery = Duration(700 * ms)
	s.Workload.FinishMax = Duration(2 * sec)
	s.Faults = []FaultRate{
		fault("isolate-member", 2500*ms, 1*sec, 5*sec),
		fault("member-pause", 5*sec, 500*ms, 3*sec),
		fault("isolate-registrar", 12*sec, 500*ms, 3*sec),
	}
	return s
}

func laggingReplica() Scenario {
	s := baseline("lagging-replica", "a replica hears members and lags behind the log, while they resign and reattach")
	s.Workload.ResignEvery = Duration(1500 * ms)
	s.Workload.TransferEvery = Duration(1 * sec)
	s.Workload.FinishMax = Duration(300 * ms)
	s.Network.Late, s.Network.LateMax = 40, 2*sec
	s.Faults = []FaultRate{
		fault("lagging-replica", 4*sec, 1*sec, 6*sec),
		fault("member-one-replica", 3*sec, 500*ms, 5*sec),
		fault("storm", 5*sec, 500*ms, 3*sec),
		fault("member-stalls", 8*sec, 1*sec, 4*sec),
	}
	return s
}

func lostViews() Scenario {
	s := baseline("lost-views", "what members are told is lost, repeated and overtaken while scopes change hands")
	s.Members, s.Scopes = 2, 24
	s.Network.Loss, s.Network.Duplicate, s.Network.Late, s.Network.LateMax = 30, 30, 60, 20*ms
	s.Workload.TransferEvery = Duration(300 * ms)
	s.Workload.FinishMax = Duration(100 * ms)
	return s
}

func snapshots() Scenario {
	s := baseline("snapshots", "snapshots every few entries, replicas that fall behind and receive them, registrars that restart from them")
	s.SnapshotEntries = 6
	s.Faults = []FaultRate{
		fault("isolate-replica", 4*sec, 1*sec, 6*sec),
		fault("replica-crash", 5*sec, 100*ms, 3*sec),
		fault("isolate-registrar", 6*sec, 500*ms, 3*sec),
		fault("all-crash", 20*sec, 100*ms, 1*sec),
		fault("member-crash", 10*sec, 0, 0),
	}
	return s
}

func stalls() Scenario {
	s := baseline("stalls", "processes stall between any two of their port calls, for up to more than a TTL")
	s.Faults = []FaultRate{
		fault("replica-stalls", 3*sec, 2*sec, 8*sec),
		fault("member-stalls", 5*sec, 1*sec, 6*sec),
		fault("replica-pause", 5*sec, 500*ms, 4*sec),
		fault("member-pause", 5*sec, 500*ms, 4*sec),
		fault("isolate-member", 6*sec, 500*ms, 3*sec),
	}
	s.Network.Late, s.Network.LateMax = 10, 4*sec
	return s
}

func contestedElections() Scenario {
	s := baseline("contested-elections", "slow links, so that several replicas campaign at once, and voters that die as they vote")
	s.only = LogRaft
	s.SafetyOnly = true
	s.Network = Quality{DelayMin: 5 * ms, DelayMax: 150 * ms, Duplicate: 30, Late: 200, LateMax: 800 * ms}
	s.SyncMin, s.SyncMax = Duration(5*ms), Duration(80*ms)
	s.Faults = []FaultRate{
		fault("isolate-registrar", 3*sec, 800*ms, 1500*ms),
		fault("replica-crash", 6*sec, 0, 0),
		fault("crash-at-vote", 500*ms, 0, 0),
	}
	return s
}

func lateDecisions() Scenario {
	s := baseline("late-decisions", "what a keeper decides is proposed and not committed while its members come back, and then its term ends")
	s.Members = 6
	s.Faults = []FaultRate{
		fault("black-hole-at-decision", 1500*ms, 50*ms, 1500*ms),
		fault("black-hole", 5*sec, 300*ms, 2500*ms),
		fault("isolate-registrar", 8*sec, 300*ms, 2*sec),
		fault("hand-over", 6*sec, 0, 0),
		fault("member-pause", 700*ms, 800*ms, 2600*ms),
	}
	return s
}

func lateExpiries() Scenario {
	s := baseline("late-expiries", "an expiry is proposed and not committed when its member comes back")
	s.Members = 8
	s.Faults = []FaultRate{
		fault("black-hole-at-expiry", 900*ms, 20*ms, 500*ms),
		fault("delay-member", 500*ms, 1*sec, 2500*ms),
		fault("isolate-registrar", 12*sec, 300*ms, 2*sec),
	}
	return s
}

func lostCancels() Scenario {
	s := baseline("lost-cancels", "a note and its cancel are committed late and together, the next cancel is lost with its registrar")
	s.only = LogRaft
	s.SafetyOnly = true
	s.Faults = []FaultRate{
		fault("trap-cancel", 1*sec, 0, 0),
		fault("member-pause", 800*ms, 700*ms, 1100*ms),
	}
	return s
}

func deposedRegistrar() Scenario {
	s := baseline("deposed-registrar", "a registrar is deposed and does not know, while members keep to it")
	s.Patience = Duration(5 * sec)
	s.SafetyOnly = true
	s.Members = 6
	s.Faults = []FaultRate{
		fault("pause-at-check", 4*sec, 700*ms, 2*sec),
		fault("isolate-registrar", 9*sec, 300*ms, 2*sec),
		fault("member-one-replica", 2*sec, 1*sec, 4*sec),
	}
	return s
}

func stalledReceipts() Scenario {
	s := baseline("stalled-receipts", "registrars that stall between taking their inbox and reading the clock, and members that die meanwhile")
	s.Members = 8
	s.Faults = []FaultRate{
		fault("registrar-stalls", 1500*ms, 1*sec, 3*sec),
		fault("member-crash", 700*ms, 0, 0),
		fault("isolate-member", 1500*ms, 2500*ms, 3500*ms),
	}
	return s
}
