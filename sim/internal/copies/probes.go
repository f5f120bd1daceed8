package copies

import "slices"

// These probes also appear in the statistics of a run.
const (
	ProbeCall          = "call"
	ProbeExpiry        = "session expired"
	ProbeKill          = "copy killed"
	ProbeJump          = "jump"
	ProbeRestart       = "store restarted"
	ProbeFailover      = "store failed over"
	ProbeSnapshot      = "running copy read a snapshot"
	ProbeEffect        = "effect applied"
	ProbeRefusedEffect = "stale effect refused"
	ProbeRead          = "read answered"
)

const probeRuns = "runs"

// enoughRuns is the size from which a sweep must reach every feature and probe.
const enoughRuns = 300

func (w *World) probe(name string) { w.result.Probes[name]++ }

// Missing names what a sweep with these probes should have reached and did not.
func Missing(probes map[string]int) []string {
	if probes[probeRuns] < enoughRuns {
		return nil
	}
	wanted := []string{
		ProbeExpiry, ProbeKill, ProbeJump, ProbeRestart, ProbeFailover, ProbeSnapshot, ProbeRefusedEffect, ProbeRead,
		"50 sessions", "mark cancelled", "witnessed exit", "append overtaken", "late change", "repeated change", "call cut", "look cut short",
		"entries lost", "jump lost", "jump on the same server", "jump over tokens that nobody remembers", "closed log read",
		"leases overlap outside the assumptions", "assignment followed", "deaf leader evicted",
		"session resumed", "session forfeited", "suspended session expired", "hint written", "upgraded", "old copy refused", probeStewardKilled,
		probeRaised, probeRaiseWaits, probeRaiseStruck, probeRaisedBeside,
		// The workload counts these.
		"job completed", "job skipped", "STEPPED_DOWN transfer", "STEPPED_DOWN drain", "STEPPED_DOWN rebalance", "STEPPED_DOWN resigned",
		"eviction", "zone drained", "elected as zone", "elected as spread", "invalid command",
		"idle calls counted", "last copy left", "entry applied without a fetch",
		probeOverdue, probeWrongClocks, plainJob, oldJob, monotonicJob, longService, holderDies, holderCutOff, holderStays,
		storeStays, storeRestarts, storeForgets, storeMoves, storeSleeps,
		probeNewSession, probeKnownSession, probeLockTaken, probeSharedEntry, probeLostOutcome, probeGivenBack, probeUnclaimed, probeInOrder, probeExhausted,
	}
	for _, f := range features() {
		wanted = append(wanted, f.name)
	}
	return slices.DeleteFunc(wanted, func(name string) bool { return probes[name] > 0 })
}
