package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// mesh disturbs a large sharded service, and measures how it recovers. Each trigger gets a new cluster, so that a collapse
// does not affect the next result. The row fails after the last trigger if any of them failed.
func mesh(b *bench) {
	var failures []error
	systems := b.meshSystems()
	for _, t := range slices.Repeat(b.mesh.triggers, b.times(1, 1)) {
		for _, s := range systems {
			if err := b.runTrigger(s, t); err != nil {
				failures = append(failures, fmt.Errorf("%s, %s: %w", s.name, t.title, err))
				fmt.Fprintln(os.Stderr, "bench: mesh:", failures[len(failures)-1])
			}
			b.cleanUp()
		}
	}
	must(errors.Join(failures...))
}

// meshSystems returns the builds of leaderd, including the one beside the program that -baseline names.
func (b *bench) meshSystems() []*system {
	systems := slices.DeleteFunc(slices.Clone(b.systems), func(s *system) bool { return s.configured == nil })
	if b.baseline == "" {
		return systems
	}
	return append(systems, b.baselineSystem())
}

func (b *bench) baselineSystem() *system {
	var other bench
	must(other.addLeaderd(baseline + "=" + filepath.Join(filepath.Dir(b.baseline), "leaderd")))
	b.report.Systems[baseline] = other.systems[0].version
	return other.systems[0]
}

// runTrigger measures one trigger on a new cluster.
func (b *bench) runTrigger(s *system, t meshTrigger) (err error) {
	defer recoverFailure(&err)
	began := time.Now()
	m := b.startMesh(s, t.title)
	if !t.cold {
		m.warmUp()
	}
	setUp := time.Since(began)
	m.add("leases lost before the trigger", "leases", float64(m.sample().leasesLost))
	m.markStart()
	afterwards := t.pull(m)
	r := m.watch(b.mesh.patience)
	m.reportCosts()
	if r.recovered() {
		m.add("until every shard is served", "ms", ms(r.served.Sub(r.began)))
		m.add("until calls are answered", "ms", ms(r.answered.Sub(r.began)))
		if afterwards != nil {
			afterwards()
		}
		await("a stale write", func() bool { return m.ledger.counts().attempted > m.before.writes.attempted })
	}
	writes := m.ledger.counts()
	writes.attempted -= m.before.writes.attempted // an accepted one counts even before the trigger
	m.add("stale writes attempted", "writes", float64(writes.attempted))
	m.add("stale writes accepted", "writes", float64(writes.accepted))
	must(meshVerdict(r, writes))
	fmt.Fprintf(os.Stderr, "bench: mesh: %s, %s (set up in %.0f s): %v\n", s.name, t.title, setUp.Seconds(), r)
	return nil
}

// meshVerdict returns an error unless the mesh has recovered and the guard has refused every stale write. It ignores
// durations and lost leases, which depend on the machine.
func meshVerdict(r *recovery, writes staleWrites) error {
	switch {
	case writes.accepted > 0:
		return fmt.Errorf("%d stale writes were accepted; %v", writes.accepted, r)
	case !r.recovered():
		return errors.New(r.String())
	case writes.attempted == 0:
		return errors.New("no stale write was attempted, so the guard was not tested")
	}
	return nil
}
