package sim

import "math/rand/v2"

// honestGossip is gossip that reports what it knows, a little late.
func honestGossip() GossipSetup {
	return GossipSetup{Every: Duration(400 * ms), Late: Duration(300 * ms), SuspectAfter: Duration(1500 * ms), DeadAfter: Duration(4 * sec), FastScopes: 2}
}

// noGossip is everything without gossip, as it was before gossip was added: so seeds that
// once found something still play the same schedules.
func noGossip() Scenario {
	s := everything()
	s.Name, s.About = "no-gossip", "everything, among members that do not gossip"
	vary := s.vary
	s.vary = func(s *Scenario, rng *rand.Rand) {
		vary(s, rng)
		s.Gossip = GossipSetup{}
	}
	return s
}

func gossipLies() Scenario {
	s := baseline("gossip-lies", "gossip suspects, buries and waves farewell to the living, each replica hears something else, late, and members claim what they do not lead")
	s.Gossip = honestGossip()
	s.Gossip.FastScopes = 4
	s.Faults = append(gossipFaults(),
		fault("member-crash", 12*sec, 0, 0),
		fault("member-pause", 8*sec, 300*ms, 3*sec),
		fault("isolate-member", 8*sec, 500*ms, 4*sec),
		fault("member-one-replica", 10*sec, 500*ms, 4*sec),
		fault("isolate-registrar", 12*sec, 300*ms, 3*sec),
		fault("replica-crash", 15*sec, 100*ms, 3*sec),
		fault("hand-over", 20*sec, 0, 0),
	)
	s.vary = func(s *Scenario, rng *rand.Rand) {
		s.Faults = append(chosen(s.Faults[:7], rng), chosen(s.Faults[7:], rng)...)
		s.Members = 2 + rng.IntN(4)
		s.FormationMembers = rng.IntN(3)
		s.SnapshotEntries = []uint64{5, 20, 100, 10_000}[rng.IntN(4)]
		s.Clocks.Edge = rng.IntN(3) == 0
		if rng.IntN(4) == 0 {
			s.Replicas = 5
		}
	}
	return s
}

func gossipFaults() []FaultRate {
	return []FaultRate{
		fault("gossip-suspects", 2*sec, 50*ms, 4*sec),
		fault("gossip-buries", 2*sec, 50*ms, 5*sec),
		fault("gossip-waves", 4*sec, 50*ms, 5*sec),
		fault("gossip-unsupported", 6*sec, 200*ms, 5*sec),
		fault("gossip-splits", 6*sec, 200*ms, 4*sec),
		fault("gossip-late", 5*sec, 500*ms, 5*sec),
		fault("false-claim", 5*sec, 500*ms, 12*sec),
	}
}
