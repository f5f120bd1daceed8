package sim

import "testing"

// BenchmarkSLA measures ten faults of each cause in a large deployment: a tenth of what simrun sla does.
func BenchmarkSLA(b *testing.B) {
	d := Deployment{Nodes: 5, Zones: 3, Members: 200, Scopes: 5_000, RTT: 2 * ms, Sync: ms,
		LeaseDuration: 2 * sec, ElectionTimeout: 600 * ms, HeartbeatInterval: 100 * ms, ClockDrift: 10}
	for _, cause := range Causes() {
		b.Run(cause.Name, func(b *testing.B) {
			for b.Loop() {
				if m, err := d.Measure(cause.Name, 1, 10, nil); err != nil || len(m.Gaps) != 10 {
					b.Fatal(m, err)
				}
			}
		})
	}
}
