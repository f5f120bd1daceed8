package sim

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

// slowDiskLosses makes every sync slow, and calls disturb twice a second for ten seconds. The first member has the given TTL. It
// returns how many of the others, which have the default TTL, lost their sessions.
func slowDiskLosses(t *testing.T, ttl, sync time.Duration, disturb func(r *slaRun, round int)) (lost int) {
	t.Helper()
	for seed := range uint64(6) {
		d := shortDeployment(ms, 3)
		d.LeaseDuration = 2 * sec
		r := newSLARun(&d, seed, nil)
		w := r.w
		t.Cleanup(w.stop)
		w.members[0].ttl = ttl
		if !r.settle() {
			t.Fatal("the cluster did not settle")
		}
		sessions := map[*member]core.SessionID{}
		for _, m := range w.members[1:] {
			sessions[m] = m.core.Session()
		}
		for _, n := range w.replicas {
			n.disk.syncMin, n.disk.syncMax = sync/2, sync*3/2
		}
		r.waiting = map[string]uint64{}
		for round := range 20 {
			disturb(r, round)
			w.RunTo(w.Now + int64(503*ms))
		}
		if len(w.checks.violations) > 0 {
			t.Fatal(w.checks.violations)
		}
		for m, session := range sessions {
			if m.core.Session() != session {
				lost++
			}
		}
	}
	return lost
}

func TestSlowDisksCostNoLease(t *testing.T) {
	for sync, loses := range map[time.Duration]bool{300 * ms: false, 800 * ms: false, 3 * sec: true} {
		if lost := slowDiskLosses(t, 2*sec, sync, func(r *slaRun, _ int) { r.resignOne() }); (lost > 0) != loses {
			t.Errorf("with syncs of %v, %d sessions were lost", sync, lost)
		}
	}
}

// The pauses of a member with a short lease cause writes, and its fast heartbeats let a short pause depose the registrar.
func TestAShortLeaseCostsOthersNothingOnSlowDisks(t *testing.T) {
	for _, sync := range []time.Duration{200 * ms, 300 * ms, 500 * ms, 800 * ms} {
		lost := slowDiskLosses(t, 200*ms, sync, func(r *slaRun, round int) {
			r.w.members[0].Pause(150 * ms)
			if round > 4 { // the nodes have seen two slow writes
				r.w.replicas[round%3].Pause(120 * ms)
			}
		})
		if lost > 0 {
			t.Errorf("with syncs of %v, %d sessions were lost", sync, lost)
		}
	}
}

func TestARegistrarWhoseDiskAloneHangsIsReplaced(t *testing.T) {
	d := shortDeployment(ms, 3)
	d.LeaseDuration = 2 * sec
	r := settledRun(t, d)
	for range 5 {
		gap, ended := r.inject(&slaCause{inject: func(*slaRun) func() {
			r.w.nemesis.registrar().disk.stalledTo = r.w.Now + int64(5*sec)
			return func() {}
		}})
		if !ended || gap > 1200*ms || r.deposed > 0 || !r.settle() {
			t.Fatalf("a handover took %v, and %d leaders were deposed", gap, r.deposed)
		}
	}
}
