package main

import (
	"cmp"
	"fmt"
	"os"
	"time"

	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core"
)

var (
	fleetStart = meshTrigger{title: "cold start", pull: func(m *meshRun) func() { m.orderZones(orderOwn); return nil }}
	fleetPause = meshTrigger{title: "paused cluster", pull: (*meshRun).pauseNodes}
	fleetLoss  = meshTrigger{title: "lost zone", pull: func(m *meshRun) func() { m.zones[0].Kill(); m.zones = m.zones[1:]; return nil }}
)

// fleet measures the nodes under the largest mesh, first on their whole core and then on a share of it. Its workers discard their
// routes, and there is no coordinator and no call, so that the clients' core is not the limit.
func fleet(b *bench) {
	systems := b.meshSystems()
	for range b.times(3, 1) {
		for _, s := range systems {
			m := b.startFleet(s)
			for _, t := range []meshTrigger{fleetStart, fleetPause, fleetLoss} {
				if err := meshVerdict(m.disturbFleet(t), m.ledger.counts()); err != nil {
					must(fmt.Errorf("%s, %s: %w", m.system, t.title, err))
				}
			}
			b.cleanUp()
			m = b.startFleet(s)
			if share := float64(fleetShare) / 100; m.disturbSlowFleet(fleetStart, share) {
				m.disturbSlowFleet(fleetLoss, share/2)
			}
			b.cleanUp()
		}
	}
}

func (b *bench) startFleet(s *system) *meshRun {
	m := b.startMeshBase(s, "fleet", cmp.Or(b.mesh.workers, b.size(maxMeshWorkers, 30)), cmp.Or(b.mesh.shards, b.size(shards.Max, 1024)))
	m.startZones(roleFleetZone)
	return m
}

// disturbSlowFleet measures a trigger while the nodes have a share of their core, and reports whether the mesh has recovered. A collapse
// is a result and no failure here, because every build collapses on a machine that is slow enough.
func (m *meshRun) disturbSlowFleet(t meshTrigger, share float64) bool {
	stop, err := leaveShare(m.cluster.servers()[0].PID(), share)
	if err != nil {
		m.b.report.remark("fleet", "skipped the slow part: "+err.Error())
		return false
	}
	defer stop()
	t.title += fmt.Sprintf(" on %.0f%% of the core", 100*share)
	r, collapsed := m.disturbFleet(t), 100.0
	if r.recovered() {
		collapsed = 0
	}
	m.add("did not recover", "%", collapsed)
	if writes := m.ledger.counts(); writes.accepted > 0 {
		must(fmt.Errorf("%s, %s: %w", m.system, t.title, meshVerdict(r, writes)))
	}
	return r.recovered()
}

func (m *meshRun) disturbFleet(t meshTrigger) *recovery {
	m.trigger = t.title
	m.markStart()
	t.pull(m)
	r := newRecovery(time.Now(), m.shards, core.DefaultTTL)
	r.withoutCalls = true
	r.follow(m.sampler(), 3*m.b.mesh.patience)
	outcome := r.String()
	if took := r.served.Sub(r.began); r.recovered() {
		m.add("until every shard is served", "ms", ms(took))
		m.add("CPU time of the nodes", "ms", 1000*(m.totals().nodes-m.before.nodes))
		outcome = fmt.Sprintf("every shard was served after %.1f s", took.Seconds())
	}
	m.add("healthy leases lost", "leases", float64(increase(func(s meshStatus) int { return s.LeasesLost }, m.members()...)))
	fmt.Fprintf(os.Stderr, "bench: fleet: %s, %s: %s\n", m.system, t.title, outcome)
	return r
}
