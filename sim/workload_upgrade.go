package sim

import (
	"slices"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// With [Workload.UpgradeEvery], an operator restarts one node at a time with the next protocol version, or with the current one
// again. Both are today's code with another log.Config.MaxVersion, so these runs test the version gate, and no other release.

func mixUpgrades(m *mix) { m.Workload.UpgradeEvery = m.between(700*ms, 4*sec) }

// changeVersion upgrades one node, or rolls it back. A rollback may come too late: the node must then halt.
func (l *workload) changeVersion() {
	w := l.w
	if w.checks.reference.clusterID == "" { // a new cluster activates the rules of its first registrar at once
		return
	}
	if w.awaitsRaise() || slices.ContainsFunc(w.replicas, (*replica).old) {
		l.replaceOld()
		return
	}
	nodes := w.running()
	r := slices.MinFunc(nodes, func(a, b *replica) int { return int(a.version) - int(b.version) })
	version := transition.NextProtocol
	if r.version == transition.NextProtocol || l.rng.IntN(4) == 0 {
		r, version = pick(l.rng, nodes...), registry.ProtocolVersion
	}
	if version == r.version || version < w.checks.versions.rules && l.rng.IntN(3) > 0 {
		return
	}
	if version < r.version {
		w.probe("node rolled back")
	}
	l.restartWith(r, version)
}

func (l *workload) restartWith(r *replica, version uint32) {
	w := l.w
	w.tracef(r.Name, "is restarted with protocol %d instead of %d", version, r.version)
	r.version = version
	r.Kill()
	w.healthChanged()
}

// upgradeHalted lets the operator upgrade a node that has halted because its version is too old. Sometimes the node is
// first restarted as it is.
func (l *workload) upgradeHalted(r *replica) {
	l.w.probe("node too old")
	if l.w.nemesis.over || l.rng.IntN(2) == 0 {
		r.version = l.w.checks.versions.proposed
	}
}
