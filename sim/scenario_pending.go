package sim

import "math/rand/v2"

func pendingRequests() Scenario {
	s := baseline("pending-requests", "handovers with deadlines stay pending while they are cancelled, the registrar changes and replicas restart from snapshots")
	s.Duration, s.Scopes, s.SnapshotEntries = Duration(40*sec), 6, 6
	s.Workload = Workload{
		EffectEvery: Duration(700 * ms), FinishMax: Duration(12 * sec), WithinMax: Duration(5 * sec),
		TransferEvery: Duration(400 * ms), CancelEvery: Duration(600 * ms), ReadEvery: Duration(400 * ms),
	}
	s.Faults = []FaultRate{
		fault("all-crash", 9*sec, 0, 0),
		fault("isolate-registrar", 8*sec, 500*ms, 2*sec),
		fault("hand-over", 12*sec, 0, 0),
		fault("isolate-replica", 8*sec, 500*ms, 3*sec),
		fault("slow-registrar-disk", 10*sec, 200*ms, sec),
	}
	s.vary = func(s *Scenario, rng *rand.Rand) {
		s.Faults = append(s.Faults[:1:1], chosen(s.Faults[1:], rng)...)
		s.Prepares = rng.IntN(3) == 0
		if rng.IntN(2) == 0 { // leaders and their deadlines outlast the restart of all replicas
			s.TTL, s.Scopes, s.Workload.FinishMax = Duration(8*sec), 24, Duration(30*sec)
		}
	}
	return s
}

func lateRequests() Scenario {
	s := baseline("late-requests", "members back off and prepare, and copies of their requests arrive after the replies were discarded")
	s.only = LogRaft
	s.Duration, s.Prepares, s.Limits.Replies = Duration(40*sec), true, 20
	s.Network.Duplicate, s.Network.Late, s.Network.LateMax = 20, 10, 6*sec
	s.Workload.TransferEvery, s.Workload.StuckOneIn = Duration(200*ms), 3
	return s
}
