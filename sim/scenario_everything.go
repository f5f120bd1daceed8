package sim

import "math/rand/v2"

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
		s.fitPatience()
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

// fitPatience shortens the members' patience if messages may be late. A late answer restarts the wait for a silent
// replica, so a lease must outlast two such waits.
func (s *Scenario) fitPatience() {
	if s.Network.Late > 0 {
		s.Patience = min(s.Patience, s.TTL*2/5)
	}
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
