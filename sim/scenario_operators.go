package sim

import "github.com/omnirelay/leadership/core"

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
