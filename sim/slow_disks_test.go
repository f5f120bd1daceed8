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

// deposedBy counts the healthy leaders that lose a lease to a disturbance, in a number of clusters.
func deposedBy(t *testing.T, ttl time.Duration, seeds uint64, disturb func(r *slaRun)) (deposed int) {
	t.Helper()
	for seed := range seeds {
		d := shortDeployment(ms, 3)
		d.LeaseDuration = ttl
		r := newSLARun(&d, seed, nil)
		t.Cleanup(r.w.stop)
		if !r.settle() {
			t.Fatal("the cluster did not settle")
		}
		r.waiting = map[string]uint64{}
		disturb(r)
		if r.w.RunTo(r.w.Now + int64(2*ttl)); len(r.w.checks.violations) > 0 {
			t.Fatal(r.w.checks.violations)
		}
		deposed += r.deposed
	}
	return deposed
}

// A follower can show an entry to its members while the registrar, which has committed it, still writes the next one.
func TestAStallAmidElectionsCostsNoLease(t *testing.T) {
	deposed := deposedBy(t, 200*ms, 6, func(r *slaRun) {
		disk := r.w.nemesis.registrar().disk
		disk.syncMin, disk.syncMax = 20*ms, 20*ms
		for range 2 {
			r.resignOne()
			r.w.RunTo(r.w.Now + int64(5*ms))
		}
		disk.stalledTo = r.w.Now + int64(250*ms)
	})
	if deposed > 0 {
		t.Errorf("%d leaders were deposed", deposed)
	}
}

// A pause makes renewals depend on writes: a late member's mark must be withdrawn, and a late registrar's successor must be
// elected. On a shared machine, a pause and a slow disk therefore cost a short lease together, although neither does alone.
func TestAPauseCostsAShortLeaseOnlyOnSlowDisks(t *testing.T) {
	for paused, pause := range map[string]func(*World, time.Duration){
		"member":    func(w *World, d time.Duration) { w.members[0].Pause(d) },
		"registrar": func(w *World, d time.Duration) { w.nemesis.registrar().Pause(d) },
	} {
		for _, c := range []struct {
			ttl, pause, sync time.Duration
			deposes          bool
		}{
			{500 * ms, 200 * ms, ms, false},
			{500 * ms, 0, 300 * ms, false},
			{500 * ms, 200 * ms, 300 * ms, true},
			{2 * sec, 200 * ms, 300 * ms, false},
		} {
			deposed := deposedBy(t, c.ttl, 6, func(r *slaRun) {
				for _, n := range r.w.replicas {
					n.disk.syncMin, n.disk.syncMax = c.sync/3, c.sync
				}
				pause(r.w, c.pause)
				r.w.RunTo(r.w.Now + int64(c.pause))
				r.resignOne()
			})
			if (deposed > 0) != c.deposes {
				t.Errorf("TTL %v, syncs of %v, %s paused for %v: %d leaders were deposed", c.ttl, c.sync, paused, c.pause, deposed)
			}
		}
	}
}
