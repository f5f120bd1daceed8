package sim

import (
	"math/rand/v2"
	"time"
)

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

func standStills() Scenario {
	s := baseline("stand-stills", "all replicas stand still for a moment, again and again, and wake one after another; sessions are short and scopes fail over fast")
	s.TTL, s.Gossip = Duration(500*ms), honestGossip()
	s.Gossip.FastScopes = s.Scopes
	s.Faults = []FaultRate{fault("nodes-stand-still", 700*ms, 30*ms, 170*ms), fault("member-crash", 30*sec, 0, 0)}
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
