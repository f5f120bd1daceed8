package sim

import (
	"flag"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

var fleetSessions = flag.Int("sessions", 300, "number of members in TestCapacity")

// TestCapacity checks the calculations in docs/operate/deploy.md. Each node accepts a hundredth of the members per
// second, so the times are the same at every size: the members of a lost node need 17 s to reconnect.
func TestCapacity(t *testing.T) {
	n := *fleetSessions
	if n > min(core.MaxSessions, 2*core.MaxAttached, core.MaxStoodScopes) {
		t.Fatalf("%d sessions exceed the limits; raise MaxSessions, MaxAttached and MaxStoodScopes in a copy of core/limits.go", n)
	}
	for _, c := range []struct {
		ttl      time.Duration
		survives bool
	}{{time.Minute, true}, {15 * sec, false}} {
		t.Run(c.ttl.String(), func(t *testing.T) {
			f := newFleet(t, 100*sec/time.Duration(n))
			f.run(5 * sec)
			for range n {
				f.join(c.ttl)
			}
			f.run(40 * sec)
			if f.gained != n || f.lost != 0 {
				t.Fatalf("%d of %d members lead, and %d lost their scope", f.gained, n, f.lost)
			}
			checkSteadyFleet(t, f, c.ttl)
			f.kill(f.registrar())
			f.run(c.ttl + 20*sec)
			t.Logf("the loss of the registrar deposed %d leaders", f.lost)
			if (f.lost == 0) != c.survives || f.gained-f.lost != n {
				t.Errorf("%d leaders were deposed, and %d of %d lead now; want all to survive: %v", f.lost, f.gained-f.lost, n, c.survives)
			}
		})
	}
}

// checkSteadyFleet checks that each member renews once per interval, and that renewals add nothing to the log.
func checkSteadyFleet(t *testing.T, f *fleet, ttl time.Duration) {
	t.Helper()
	g, n, interval := f.registrar().replica.Registry(), len(f.members), core.KeepaliveInterval(ttl)
	revision := g.Revision()
	f.renewals = 0
	f.run(interval)
	if f.renewals < n*9/10 || f.renewals > n*11/10 || g.Revision() != revision {
		t.Errorf("%d renewals and %d log entries in %v, want about %d and none", f.renewals, g.Revision()-revision, interval, n)
	}
	snapshot, err := registry.EncodeSnapshot(g.Snapshot())
	f.must(err)
	if len(snapshot) > core.MaxSnapshotBytes {
		t.Errorf("the snapshot has %d bytes, want at most %d", len(snapshot), core.MaxSnapshotBytes)
	}
	t.Logf("%.0f renewals a second; the snapshot has %.1f MiB", float64(f.renewals)/interval.Seconds(), float64(len(snapshot))/(1<<20))
}
