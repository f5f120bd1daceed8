package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// Scenario describes a world and its faults.
type Scenario struct {
	Name  string
	About string

	Replicas, Members, Scopes, Resources, Subscribers int
	// Spares are machines that may become nodes of the registry; 0: the nodes never change.
	Spares int
	// Electors is how many Kubernetes leader electors compete for Leases, three for each.
	Electors int
	// FirstProtocol is the protocol version with which all nodes start; 0: this release's. With 9 they are old programs.
	FirstProtocol int

	// Duration is the simulated length. Its last part, Quiet, has no faults, so that
	// everything that must happen in the end has enough time.
	Duration, Quiet Duration

	TTL Duration
	// TTLs are those of the members, in turn; empty: each has TTL.
	TTLs []Duration
	// Patience is how long a member with that TTL waits for any message before it tries
	// another replica; with another TTL it waits in proportion.
	Patience         Duration
	Epsilon          core.Epsilon
	FormationMembers int
	// StartsFromClock makes the cluster take its first fencing token from the clock, as a real one does. Otherwise it counts from 1.
	// That is the run's one fence jump, so no fault may restore data or lose a store's writes.
	StartsFromClock bool
	// BootstrapFaults is how often at most the registrar is crashed or cut off before the first election.
	BootstrapFaults      int
	Deaf                 int  // so many members never read what they are asked
	Prepares             bool // half of the members prepare before they take a scope over
	SnapshotEntries      uint64
	RebalanceInterval    Duration
	ElectionTimeout      Duration // 0: core's
	HeartbeatInterval    Duration // 0: a sixth of the election timeout
	MinHeartbeatInterval Duration // 0: short leases do not shorten the interval
	ViewBytes            int
	Limits               registry.Limits
	// AlikeNames gives scopes and members names that differ only by case, by a dot or a dash,
	// or where one is a prefix of another. Members then also stand for single scopes and
	// namespaces.
	AlikeNames bool
	// Selective makes members campaign by kind, namespace and labels instead of for all scopes.
	Selective bool
	// Capacity is how many shards two of three members can hold; 0: any number.
	Capacity int
	// CapacityForAll gives the third member that capacity too.
	CapacityForAll bool
	// SecondSet puts a quarter of the shards into another set.
	SecondSet bool
	// Uniform makes all members campaign for all scopes with one priority, and fail only by faults. No scope prefers a member.
	Uniform bool
	// Twins is how many of the members are further processes of the first one, as if they shared its certificate.
	Twins int
	// Zones is over how many zones the members are spread. Scopes then prefer zones, or spread over them. 0 means none.
	Zones int
	// ScopeQuota is how many scopes a member may declare on demand, and CollectInterval is how often the registrar
	// looks for idle ones. 0 means core's default.
	ScopeQuota      int
	CollectInterval Duration
	// GuardMarks is how many high-water marks the guard of a resource keeps; 0: core's limit.
	GuardMarks int

	CPU     CPU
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
	// Script replaces Faults by steps at fixed times, such as "15s cut node-2"; see docs/reference/simrun.md.
	Script []string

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
	RunEvery    Duration // per member: it runs a job on a scope that it leads, for up to FinishMax
	TakeEvery   Duration // per member: it takes a job or a lock with one command
	FinishMax   Duration // the longest a holder takes to finish when asked
	OpenMax     Duration // the longest a member takes to open a shard, which it then reports; 0: no member reports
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
	DemandEvery   Duration // per member: it campaigns for a scope that it declares on demand
	RefusedEvery  Duration // a command that must be refused
	UpgradeEvery  Duration // a node restarts with the next protocol, or with the current one again
	ProcessEvery  Duration // processes have names, and an operator transfers to one or drains one
	AssignEvery   Duration // per member: it assigns scopes if it is the coordinator, and sometimes if it no longer is
	ShutdownEvery Duration // per member: it drains its scopes, and then closes
	ParkEvery     Duration // an operator cordons a scope for a while
	ZoneEvery     Duration // an operator drains a zone or changes a placement; needs Zones

	// AllOptions makes operators, members and readers use the optional fields of their requests, too.
	AllOptions bool
	// JobOptions gives jobs periods and limits on attempts, and makes operators edit their keys. It needs RunEvery.
	JobOptions bool
}

// FaultRate is the mean interval of a fault, and how long it lasts.
type FaultRate struct {
	Fault    string
	Every    Duration
	Min, Max Duration
	Steady   bool // at exactly each Every, not around it
}

// On reports whether the scenario can be run over a log; an error says why not.
func (s *Scenario) On(log Log) error {
	log = cmp.Or(log, LogRaft)
	if log == LogDirect && (s.Name != drawnScenario().Name || len(s.Faults) > 0 || s.scripted()) {
		return fmt.Errorf("scenario %q describes nodes, and direct mode has none: use --log direct without --scenario", s.Name)
	}
	if s.only != "" && s.only != log {
		return fmt.Errorf("scenario %q is about the log %q", s.Name, s.only)
	}
	if log == LogRaft && s.scriptsStore() {
		return fmt.Errorf("scenario %q: its script needs an external store: --log cas", s.Name)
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
	if s.CPU.limited() {
		s.onlyWorkers()
	}
	return s
}
