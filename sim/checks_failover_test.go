package sim

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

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

// failoversInTrace reads a trace as a person would. Faults are far apart and nothing else moves a scope, so each later leader of a
// scope ends a failover that began with the latest fault.
func failoversInTrace(events []line) (all []time.Duration) {
	gain, faultAt := regexp.MustCompile(`^\S+ gains \S+ under fence`), never
	for _, l := range events {
		if strings.HasPrefix(l.text, "fault: ") {
			faultAt = l.at
		} else if faultAt != never && gain.MatchString(l.text) {
			all = append(all, time.Duration(l.at-faultAt))
		}
	}
	return all
}

func TestTheMeterAgreesWithTheTrace(t *testing.T) {
	for name, log := range map[string]Log{
		"split": LogRaft, "isolate-member": LogRaft, "member-pause": LogRaft, "member-crash": LogRaft, "nodes-stand-still": LogRaft,
		"store-pause": LogCAS, "store-restart": LogCAS,
	} {
		s := steady()
		s.Uniform, s.SafetyOnly, s.Workload, s.RebalanceInterval, s.Scopes, s.FormationMembers = true, true, Workload{}, -1, 8, s.Members
		s.Duration, s.Quiet = Duration(40*sec), Duration(sec)
		s.Faults = []FaultRate{{Fault: name, Every: Duration(10 * sec), Min: Duration(4 * sec), Max: Duration(4 * sec), Steady: true}}
		w := newWorld(Options{Seed: 1, Scenario: s, Log: log, Trace: true})
		r := w.play()
		if want := failoversInTrace(w.trace.events); len(want) == 0 || !slices.Equal(r.Stats.Failovers, want) || len(r.Violations) > 0 {
			t.Errorf("%s: the meter has %v, and the trace %v; violations: %v", name, r.Stats.Failovers, want, r.Violations)
		}
	}
}

func TestAResignationThatAFaultSwallowsIsAFailover(t *testing.T) {
	w := newWorld(scripted(t, "scopes: 1\nscript: [5s cut leader of global-control]"))
	w.After(5*sec+100*ms, func() {
		for _, m := range w.members {
			m.act(m.app.resign)
		}
	})
	if s := w.play().Stats; s.Resignations != 1 || len(s.Failovers) != 1 || s.Failovers[0] < 1500*ms {
		t.Errorf("%d resignations, failovers %v; want one of about a TTL", s.Resignations, s.Failovers)
	}
}

func TestAHandoverToAFailedSuccessorIsAFailover(t *testing.T) {
	for _, fault := range []string{"pause", "cut"} {
		r := Run(scripted(t, "scopes: 1\nttl: 10s\nscript: [5s "+fault+" m3, 5.1s transfer global-control to m3]"))
		if got := r.Stats.Failovers; len(got) != 1 || got[0] < 7*sec || got[0] > 11*sec || r.Stats.Unended > 0 {
			t.Errorf("%s: failovers %v, %d unended; want one of about a TTL\n%s", fault, got, r.Stats.Unended, strings.Join(r.Incident, "\n"))
		}
	}
}

// The nodes die at each stage of a handover: before the release, before its commit, and before the successor learns of it.
func TestAHandoverThatAFaultStopsNeverEnds(t *testing.T) {
	scripts := []string{`"5s cut m2, m3, m4", 5.1s drain m1`}
	for at := 5 * sec; at < 5*sec+30*ms; at += 2 * ms {
		scripts = append(scripts, fmt.Sprintf(`5s transfer global-control to m3, "%v kill node-1, node-2, node-3"`, at))
	}
	for _, script := range scripts {
		r := Run(scripted(t, "scopes: 1\nworkload: {finishMax: 0s}\nscript: ["+script+"]"))
		if r.Stats.Unended != 1 {
			t.Errorf("%d failovers did not end, want 1\n%s", r.Stats.Unended, strings.Join(r.Incident, "\n"))
		}
	}
}

// Each script has one moment of faults, so each gap must count from that moment.
func TestAScriptsFailoversCountFromItsStep(t *testing.T) {
	for _, step := range []string{"cut registrar, leader of global-control", "cut store", "kill node-1, node-2", "pause node-1, node-2, node-3"} {
		for seed := range uint64(3) {
			o := scripted(t, "scopes: 1\nduration: 20s\nquiet: 8s\nscript:\n- 5s "+step+"\n- 10s heal")
			o.Seed = seed
			w := newWorld(o)
			r, term := w.play(), w.driver.(*scriptRun).failovers.terms["global-control"]
			if want := []time.Duration{time.Duration(term.gainedAt) - 5*sec}; !slices.Equal(r.Stats.Failovers, want) {
				t.Errorf("seed %d: failovers %v, want %v\n%s", seed, r.Stats.Failovers, want, strings.Join(r.Incident, "\n"))
			}
		}
	}
}

func TestAFaultThatALeaderSurvivedDoesNotCount(t *testing.T) {
	r := Run(scripted(t, "scopes: 1\nscript: [5s pause leader of global-control, 5.2s heal, 6.5s kill leader of global-control]"))
	if got := r.Stats.Failovers; len(got) != 1 || got[0] > 2200*ms {
		t.Errorf("failovers %v; want one of at most a TTL", got)
	}
}

// Direct mode has no scripts, so this searches its random runs for a leader that is replaced during a pause.
func TestDirectModeTimesAPausedLeaderFromItsPause(t *testing.T) {
	for seed := range uint64(30) {
		history := &trace{}
		r := newDirectRun(&Options{Seed: seed, Scenario: drawnScenario(), Log: LogDirect}, history).play()
		leaders, pausedAt := map[string]string{}, map[string]int64{}
		for _, l := range history.events {
			if name, _, paused := strings.Cut(l.text, " is paused for "); paused {
				pausedAt[name] = l.at
			} else if name, _, gains := strings.Cut(l.text, " gains "); gains {
				if at, paused := pausedAt[leaders[l.about]]; paused && slices.Contains(r.Stats.Failovers, time.Duration(l.at-at)) {
					return
				}
				leaders[l.about] = name
			}
		}
	}
	t.Error("no failover was timed from a pause")
}
