package sim

import "testing"

// A healthy run reports no split-brain: neither while nothing happens, nor while scopes are
// handed over all the time, by requests and drains, and by members that end and come back;
// with and without gossip.
func TestHealthyRunsReportNoSplitBrain(t *testing.T) {
	seeds := uint64(6)
	if testing.Short() {
		seeds = 2
	}
	for _, name := range []string{"steady", "hand-over"} {
		for _, setup := range []GossipSetup{{}, honestGossip()} {
			s := named(t, name)
			s.Faults = nil
			s.Workload.CloseEvery = Duration(10 * sec)
			s.Gossip = setup
			s.Gossip.FastScopes = 4 * min(1, s.Gossip.FastScopes)
			for _, log := range []Log{LogRaft, LogCAS} {
				if total := clean(t, s, log, 1, seeds); len(total.Stats.SplitBrains) > 0 {
					t.Errorf("%s over %s, gossip %+v: %v", name, log, setup, total.Stats.SplitBrains)
				}
			}
		}
	}
}

// A member that goes on claiming what it does not lead is reported.
func TestFalseClaimsAreReported(t *testing.T) {
	s := named(t, "steady")
	s.Gossip = honestGossip()
	s.Faults = []FaultRate{fault("false-claim", 6*sec, 4*sec, 8*sec)}
	for _, log := range []Log{LogRaft, LogCAS} {
		if total := clean(t, s, log, 1, 4); total.Stats.SplitBrains["two-claimants"] == 0 || total.Stats.SplitBrains["unknown-claimant"] == 0 {
			t.Errorf("%s: %v", log, total.Stats.SplitBrains)
		}
	}
}
