package sim

import (
	"math/rand/v2"
	"time"
)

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

// contested reports whether so many messages are late that elections may keep failing without any fault.
func (s *Scenario) contested() bool {
	return s.Network.Late >= 200 && s.Network.LateMax > s.electionTimeout()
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

func distantReplicas() Scenario {
	s := baseline("distant-replicas", "the registrar changes where a round trip takes more than a third of the election timeout")
	s.only = LogRaft
	s.Replicas, s.Members, s.Scopes = 5, 6, 6
	s.Duration, s.Quiet, s.ElectionTimeout = Duration(20*sec), Duration(8*sec), Duration(300*ms)
	s.Network = Quality{DelayMin: 52 * ms, DelayMax: 55 * ms}
	s.Faults = []FaultRate{fault("deaf-registrar", 7*sec, 500*ms, sec)}
	return s
}
