package sim

import (
	"slices"

	"github.com/omnirelay/leadership/core/registry"
)

// With [Scenario.FirstProtocol], the cluster starts on an older protocol version, and an operator restarts one node at a
// time with a newer or an older one. An old node is today's code with a lower log.Config.MaxVersion, so these runs test
// the version gate and the old rules, but not the code of old releases.

// oldestProtocol is the protocol version of the oldest release that can be upgraded node by node.
const oldestProtocol = 3

// changeVersion upgrades one node, or rolls it back. A rollback may come too late: the node must then halt.
func (l *workload) changeVersion() {
	w := l.w
	if w.checks.reference.clusterID == "" { // a new cluster activates the rules of its first registrar at once
		return
	}
	nodes := w.running()
	r := slices.MinFunc(nodes, func(a, b *replica) int { return int(a.version) - int(b.version) })
	version := pick(l.rng, r.version+1, registry.ProtocolVersion)
	if r.version == registry.ProtocolVersion || l.rng.IntN(4) == 0 {
		r = pick(l.rng, nodes...)
		version = r.version - 1
	}
	if version < uint32(w.scenario.FirstProtocol) || version < w.checks.versions.rules && l.rng.IntN(3) > 0 {
		return
	}
	if version < r.version {
		w.probe("node rolled back")
	}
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
		r.version = registry.ProtocolVersion
	}
}
