package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
)

// The settings that `leaderd config explain --rtt` advises keep every healthy leader through the loss of the registrar.
func TestSlowLinksKeepTheirLeaders(t *testing.T) {
	faults := 200
	if testing.Short() {
		faults = 15
	}
	for _, log := range []Log{LogRaft, LogCAS} {
		for _, rtt := range []time.Duration{50 * ms, 100 * ms, 200 * ms} {
			for _, nodes := range []int{3, 5} {
				t.Run(fmt.Sprint(log, "/", rtt, "/", nodes), func(t *testing.T) {
					t.Parallel()
					d := slowDeployment(log, rtt, nodes)
					for _, cause := range []string{"registrar-killed", "registrar-silent"} {
						if m := measure(t, &d, cause, faults); m.Deposed > 0 || len(m.Gaps) != faults {
							t.Errorf("%s with a TTL of %v: %d leaders deposed in %d of %d faults", cause, d.LeaseDuration, m.Deposed, len(m.Gaps), faults)
						}
					}
				})
			}
		}
	}
}

func TestSlowLinksDeposeLeadersWithTheDefaultTTL(t *testing.T) {
	d := slowDeployment(LogRaft, 200*ms, 3)
	d.LeaseDuration = 2 * sec
	if m := measure(t, &d, "registrar-silent", 5); m.Deposed == 0 {
		t.Error("no leader was deposed, so the advice of config explain is needlessly cautious or the count is broken")
	}
}

// docs/operate/stores.md advises a TTL of 5 s, and the Go SDK warns at its default of 2 s.
func TestAStoreNeedsMoreThanTheDefaultTTL(t *testing.T) {
	const faults = 100
	for _, nodes := range []int{2, 3} {
		d := slowDeployment(LogCAS, ms, nodes)
		if m := measure(t, &d, "registrar-silent", faults); d.LeaseDuration > 5*sec || m.Deposed > 0 || len(m.Gaps) != faults {
			t.Errorf("%d nodes with the advised TTL of %v: %d leaders deposed in %d of %d faults", nodes, d.LeaseDuration, m.Deposed, len(m.Gaps), faults)
		}
		d.LeaseDuration = 2 * sec
		if m := measure(t, &d, "registrar-silent", faults); m.Deposed == 0 {
			t.Errorf("%d nodes: no leader was deposed with a TTL of 2s, so the warning is needless or the count is broken", nodes)
		}
	}
}

func slowDeployment(log Log, rtt time.Duration, nodes int) Deployment {
	c := config.Default()
	c.Peers = make([]config.Peer, nodes)
	if log == LogCAS {
		c.Registry.Store, c.ElectionTimeout, c.HeartbeatInterval = config.StorePostgres, sec, 200*ms
	}
	needed, d := c.TimingFor(rtt), smallDeployment()
	d.Log, d.Nodes, d.Members, d.Zones, d.RTT, d.TCP, d.HeartbeatInterval = log, nodes, 6, 1, rtt, true, c.HeartbeatInterval
	d.ElectionTimeout, d.LeaseDuration, d.MaxElectionWindow = needed.ElectionTimeout, needed.LeaseDuration, needed.MaxElectionWindow
	return d
}
