package main

import (
	"cmp"
	"fmt"
	"os"
	"time"

	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core"
)

// fleetTriggers happen to one cluster, in this order.
var fleetTriggers = []meshTrigger{
	{title: "cold start", pull: func(m *meshRun) func() { m.orderZones(orderOwn); return nil }},
	{title: "paused cluster", pull: (*meshRun).pauseNodes},
	{title: "lost zone", pull: func(m *meshRun) func() { m.zones[0].Kill(); m.zones = m.zones[1:]; return nil }},
}

// fleet measures the nodes under the largest mesh. Its workers discard their routes, and there is no coordinator and no call, so
// that the clients' core is not the limit.
func fleet(b *bench) {
	systems := b.meshSystems()
	for range b.times(3, 1) {
		for _, s := range systems {
			m := b.startMeshBase(s, "fleet", cmp.Or(b.mesh.workers, b.size(maxMeshWorkers, 30)), cmp.Or(b.mesh.shards, b.size(shards.Max, 1024)))
			m.startZones(roleFleetZone)
			for _, t := range fleetTriggers {
				m.disturbFleet(t)
			}
			b.cleanUp()
		}
	}
}

func (m *meshRun) disturbFleet(t meshTrigger) {
	m.trigger = t.title
	m.markStart()
	t.pull(m)
	r := newRecovery(time.Now(), m.shards, core.DefaultTTL)
	r.withoutCalls = true
	r.follow(m.sampler(), 3*m.b.mesh.patience)
	if err := meshVerdict(r, m.ledger.counts()); err != nil {
		must(fmt.Errorf("%s, %s: %w", m.system, t.title, err))
	}
	took := r.served.Sub(r.began)
	m.add("until every shard is served", "ms", ms(took))
	m.add("CPU time of the nodes", "ms", 1000*(m.totals().nodes-m.before.nodes))
	m.add("healthy leases lost", "leases", float64(increase(func(s meshStatus) int { return s.LeasesLost }, m.members()...)))
	fmt.Fprintf(os.Stderr, "bench: fleet: %s, %s: every shard was served after %.1f s\n", m.system, t.title, took.Seconds())
}
