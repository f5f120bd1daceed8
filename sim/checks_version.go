package sim

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// versions holds what the checks of [check.VersionGateProperty] know.
type versions struct {
	rules    uint32 // the newest that any replica has applied
	proposed uint32 // the newest whose activation any registrar has written to the log
}

// noteActivation checks the activations in an entry that a replica writes. The registrar may propose new rules only
// after all voters have announced that they understand them.
func (r *replica) noteActivation(data []byte) {
	w := r.w
	if w.scenario.Workload.UpgradeEvery == 0 {
		return
	}
	dataCarries(data, func(c *logpb.Command) bool {
		v, g := c.GetActivateVersion().GetVersion(), r.core.Registry()
		if v > max(w.checks.versions.proposed, registry.ProtocolVersion, g.Version(), w.checks.reference.version) {
			w.checks.failf(check.VersionGateProperty, "", "%s writes the activation of protocol %d, which not every voter has announced", r.Name, v)
		}
		if v == registry.OldestServed && w.checks.versions.proposed == transition.OldProtocol {
			w.checkRaise(r)
		}
		w.checks.versions.proposed = max(w.checks.versions.proposed, v)
		return false
	})
}

func (r *replica) noteActivations(entries []*raftpb.Entry) {
	for _, e := range entries {
		if e.GetType() == raftpb.EntryNormal {
			r.noteActivation(e.GetData())
		}
	}
}

// tooOld reports whether a replica has a reason to halt because of its version. Announcements alone are no reason, so
// a node can be rolled back until the new rules are activated.
func (w *World) tooOld(r *replica) bool { return r.version < w.checks.versions.proposed }

// checkActivated checks, at the end of a run, that the rules are active which all nodes have long understood.
func (w *World) checkActivated() {
	if w.scenario.Workload.UpgradeEvery == 0 || w.checks.sla == nil || w.scenario.Spares > 0 {
		return
	}
	long := w.Now - int64(w.scenario.electionWindow())
	if w.registrarSince() > long || slices.ContainsFunc(w.replicas, func(r *replica) bool { return !r.status.Ready || r.upAt > long }) {
		return
	}
	oldest := slices.MinFunc(w.replicas, func(a, b *replica) int { return int(a.version) - int(b.version) }).version
	if rules := w.checks.versions.rules; rules < oldest {
		w.checks.failf(check.VersionGateProperty, "", "all nodes understand protocol %d, but the rules of protocol %d are still active", oldest, rules)
	}
}
