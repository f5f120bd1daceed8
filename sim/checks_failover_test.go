package sim

import "testing"

func TestAFailoverIsTimedFromItsFault(t *testing.T) {
	for _, name := range []string{"member-pause", "member-crash"} {
		s := steady()
		s.TTL, s.Patience, s.Workload, s.Duration = Duration(5*sec), Duration(2*sec), Workload{}, Duration(80*sec)
		s.Faults = []FaultRate{fault(name, 15*sec, 7*sec, 7*sec)}
		s.Faults[0].Steady = true
		w := newWorld(Options{Seed: 2, Scenario: s})
		for _, m := range w.members {
			m.standing = stands{} // so that every member leads something
		}
		r := w.play()
		// A crashed member may return at once and prove that its session is dead, so the slowest failover is judged.
		if got := r.Stats.Failover(100); got < 3900*ms || got > 5200*ms || r.Stats.Unended > 0 || len(r.Violations) > 0 {
			t.Errorf("%s: failovers %v, %d unended, violations %v; want 4 to 5 s", name, r.Stats.Failovers, r.Stats.Unended, r.Violations)
		}
		if got := r.Stats.Failover(1); name == "member-pause" && got < 3900*ms {
			t.Errorf("a paused leader was replaced after %v, while its lease of 5 s was valid", got)
		}
	}
}

func TestAHandoverIsNotAFailover(t *testing.T) {
	s := steady()
	s.Duration, s.Quiet, s.Workload.CloseEvery = Duration(25*sec), Duration(5*sec), Duration(10*sec)
	stats := Run(Options{Seed: 1, Scenario: s}).Stats
	if stats.Elections["transfer"] == 0 || stats.Closes == 0 || len(stats.Failovers) > 0 {
		t.Errorf("elections %v, %d closes, failovers %v; want handovers and no failover", stats.Elections, stats.Closes, stats.Failovers)
	}
}

func TestAFailoverThatOutlastsTheRunIsCounted(t *testing.T) {
	s := steady()
	s.SafetyOnly, s.Workload, s.Duration, s.Quiet = true, Workload{}, Duration(12*sec), Duration(5*sec)
	w := newWorld(Options{Seed: 1, Scenario: s})
	w.After(4*sec, func() { w.network.Quality.Loss = 1000 })
	if r := w.play(); r.Stats.Unended != s.Scopes {
		t.Errorf("%d failovers did not end, want %d", r.Stats.Unended, s.Scopes)
	}
}
