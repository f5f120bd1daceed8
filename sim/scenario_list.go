package sim

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
)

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

// Scenarios lists the named scenarios.
func Scenarios() []Scenario {
	return []Scenario{
		drawnScenario(), everything(), steady(), registrarChurn(), clockEdge(), clockBeyond(), partitions(), crashes(), slowDisk(),
		handOver(), retireRedeclare(), laggingReplica(), lostViews(), snapshots(), oneWayCut(), stableRegistrar(), standStills(), silentMembers(), stalls(),
		contestedElections(), lateDecisions(), lateExpiries(), lostCancels(), deposedRegistrar(), stalledReceipts(),
		stuckHolders(), evictions(), greedyMember(), noGossip(), gossipLies(), nodeChurn(), lostDisks(), storeFaults(), storeRestarts(), storeFailOvers(), storeQuickFailOvers(), storeLostWrites(),
		storeDamages(),
		damagedDisks(), rolledBackDisks(), restores(), newClusters(), firstStarts(),
		pendingRequests(), distantReplicas(), jobs(), witnessedExits(), coordinators(), assignedTasks(), parkedScopes(), shardedService(), flappingZones(), lateRequests(),
		fullWorkers(), restartingWorkers(), fewWorkers(), absentWorkers(), badReleases(), slowWorkers(), failingLoads(), upgradedWorkers(),
		manyShards(), starvedNodes(),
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

func steady() Scenario {
	return baseline("steady", "no faults, but random transfers, cordons and retirements; some resignations feign a failure or a lapsed lease")
}
