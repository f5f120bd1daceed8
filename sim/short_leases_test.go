package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core/log"
)

// shortDeployment has the default settings of nodes, and members with the shortest TTL that config explain calls safe.
func shortDeployment(rtt time.Duration, nodes int) Deployment {
	c, d := config.Default(), slowDeployment(LogRaft, rtt, nodes)
	d.LeaseDuration, d.MinHeartbeatInterval, d.RenewalLeadTime = c.SafeTTL(rtt), c.MinHeartbeatInterval, 0
	return d
}

func TestShortLeasesOutlastTheLossOfANode(t *testing.T) {
	for _, rtt := range []time.Duration{ms, 3 * ms, 10 * ms, 25 * ms} {
		for _, nodes := range []int{3, 5} {
			t.Run(fmt.Sprint(rtt, "/", nodes), func(t *testing.T) {
				d, faults := shortDeployment(rtt, nodes), 30
				if testing.Short() && rtt > ms {
					faults = 8
				}
				for _, cause := range []string{"registrar-killed", "registrar-silent", "rolling-restart"} {
					if m := measure(t, &d, cause, faults); m.Deposed > 0 || len(m.Gaps) != faults {
						t.Errorf("%s with a TTL of %v: %d leaders deposed in %d of %d faults", cause, d.LeaseDuration, m.Deposed, len(m.Gaps), faults)
					}
				}
			})
		}
	}
}

func TestShortLeasesFailOverWithinAQuarterOfASecond(t *testing.T) {
	d := shortDeployment(ms, 3)
	d.Zones = 3
	for _, cause := range []string{"leader-killed", "leader-paused", "leader-isolated", "leader-and-registrar", "zone-lost"} {
		if m := measure(t, &d, cause, 30); len(m.Gaps) != 30 || slices.Max(m.Gaps) > 250*ms {
			t.Errorf("%s with a TTL of %v: the gaps are %v", cause, d.LeaseDuration, m.Gaps)
		}
	}
}

func TestShortLeasesNeedFastHeartbeats(t *testing.T) {
	d := shortDeployment(ms, 3)
	d.MinHeartbeatInterval = d.HeartbeatInterval
	if m := measure(t, &d, "registrar-silent", 5); m.Deposed == 0 {
		t.Error("no leader was deposed, so the floor has no effect or the count is broken")
	}
}

func settledRun(t *testing.T, d Deployment) *slaRun {
	t.Helper()
	r := newSLARun(&d, 1, nil)
	t.Cleanup(r.w.stop)
	if !r.settle() {
		t.Fatal("the cluster did not settle")
	}
	return r
}

func TestShortLeasesOutlastADiskStall(t *testing.T) {
	for name, stall := range map[string]func(w *World){
		"all disks for 250ms":         func(w *World) { w.nemesis.stallDisks(250 * ms) },
		"the registrar's disk for 2s": func(w *World) { w.nemesis.registrar().disk.stalledTo = w.Now + int64(2*sec) },
	} {
		r := settledRun(t, shortDeployment(ms, 3))
		for range 10 {
			gap, ended := r.inject(&slaCause{inject: func(*slaRun) func() { stall(r.w); return func() {} }})
			if !ended || gap < 250*ms || gap > 500*ms || r.deposed > 0 || !r.settle() {
				t.Fatalf("%s: a handover took %v, and %d leaders were deposed; %v", name, gap, r.deposed, r.w.checks.violations)
			}
		}
	}
}

func TestShortLeasesDoNotMakeABusyRegistrarFlap(t *testing.T) {
	w := settledRun(t, shortDeployment(ms, 3)).w
	terms := func(pauses int) uint64 {
		before := w.nemesis.registrar().status.RaftTerm
		for range pauses {
			w.nemesis.registrar().Pause(90 * ms)
			w.RunTo(w.Now + int64(503*ms))
		}
		return w.nemesis.registrar().status.RaftTerm - before
	}
	if first, later := terms(10), terms(100); first > 3 || later > 0 {
		t.Errorf("the registrar changed %d times in the first 10 pauses, and %d times in the next 100", first, later)
	}
	w.RunTo(w.Now + int64(15*sec))
	if got := w.nemesis.registrar().status.Pace.Heartbeat; got != 20*ms {
		t.Errorf("heartbeats come every %v after the pauses have ended, want 20ms", got)
	}
}

func TestAFollowersOwnPausesDoNotDelayTheNextRegistrar(t *testing.T) {
	r := settledRun(t, shortDeployment(ms, 3))
	w := r.w
	for trial := range 20 {
		registrar := w.nemesis.registrar()
		follower := w.replicas[(slices.Index(w.replicas, registrar)+1+trial%2)%3]
		for range 3 {
			follower.Pause(time.Duration(100+20*trial) * ms)
			w.RunTo(w.Now + int64(sec))
		}
		if w.nemesis.registrar() != registrar || registrar.status.Backoff != 0 || follower.status.Backoff < 50*ms {
			t.Fatalf("trial %d: only the follower should back off, but it has %+v and the registrar %+v", trial, follower.status, registrar.status)
		}
		gap, ended := r.inject(&slaCause{inject: func(*slaRun) func() { return r.cutOff(registrar.at) }})
		if !ended || gap > 125*ms || r.deposed > 0 || !r.settle() {
			t.Fatalf("trial %d: a handover took %v, and %d leaders were deposed; %v", trial, gap, r.deposed, w.checks.violations)
		}
		w.RunTo(w.Now + int64(13*sec)) // until the pauses are forgotten
	}
}

func TestHeartbeatsFollowLeaseAndRoundTrip(t *testing.T) {
	for _, c := range []struct{ ttl, rtt, least, most time.Duration }{
		{100 * ms, ms, 20 * ms, 20 * ms},
		{500 * ms, ms, 50 * ms, 50 * ms},
		{400 * ms, 30 * ms, 55 * ms, 65 * ms},
		{2 * sec, ms, 0, 0},
	} {
		d := shortDeployment(c.rtt, 3)
		d.LeaseDuration = c.ttl
		w := settledRun(t, d).w
		later := func() log.Pace { w.RunTo(w.Now + int64(3*sec)); return w.nemesis.registrar().status.Pace }
		if got := later(); got.Heartbeat < c.least || got.Heartbeat > c.most {
			t.Errorf("TTL %v, round trip %v: got %+v, want a heartbeat of %v to %v", c.ttl, c.rtt, got, c.least, c.most)
		}
		for _, m := range w.members {
			m.Kill()
		}
		if got := later(); got.Heartbeat != 0 {
			t.Errorf("TTL %v: heartbeats still come every %v after the last session has ended", c.ttl, got.Heartbeat)
		}
	}
}

func TestAShortLeaseDoesNotWaitForMembersThatAreGone(t *testing.T) {
	r := settledRun(t, shortDeployment(ms, 3))
	w := r.w
	for _, m := range w.members[1:] {
		m.Kill()
	}
	w.members[0].Pause(400 * ms)
	if w.RunTo(w.Now + int64(390*ms)); !w.nemesis.registrar().status.Forming {
		t.Fatal("the end of all sessions started no formation")
	}
	if w.RunTo(w.Now + int64(260*ms)); !r.allLed() {
		t.Error("the last member does not lead a quarter of a second after its pause")
	}
}
