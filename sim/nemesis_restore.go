package sim

import (
	"errors"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/raft"
	"github.com/omnirelay/leadership/sim/check"
)

// restore stops all replicas, and restores a majority from a backup that lacks nothing committed. The others start
// again with their old disks, either together with the restored ones or after d. A run has at most one restore.
func (n *nemesis) restore(d time.Duration) {
	w, source := n.w, n.registrar()
	if !w.mayJump() || !w.mayRestoreFrom(source) {
		return
	}
	g := source.core.Registry()
	snapshot, err := raft.Encode(g, g.Voters())
	if err != nil {
		source.misused("has a registry that cannot be backed up: %v", err)
		return
	}
	audit, jump := trail{auditedTo: g.Revision(), last: g.History().Last()}, n.newJump()
	old := 1 + n.rng.IntN((len(w.replicas)-1)/2)
	for i, at := range n.rng.Perm(len(w.replicas)) {
		r := w.replicas[at]
		n.crash(r)
		if i >= old {
			w.tracef(r.Name, "is restored from a backup at entry %d", audit.auditedTo)
			r.disk.restore(snapshot, audit)
			r.disk.jump = jump
			continue
		}
		r.disk.preRestore = true
		if n.rng.IntN(2) == 0 {
			n.isolate(r, d)
		}
	}
	w.probe("cluster restored")
	w.After(n.left()+w.scenario.Quiet.D()*9/10, w.checkRestored)
}

// mayRestoreFrom reports whether a replica has applied every committed entry, and a minority can be left out.
func (w *World) mayRestoreFrom(source *replica) bool {
	if source.core == nil || len(w.replicas) < 3 || w.countDisks((*disk).whole) < len(w.replicas) {
		return false
	}
	for _, r := range w.replicas {
		r.noteStored()
	}
	g := source.core.Registry()
	return g.History().Last() != nil && g.Revision() == source.observed && !w.isCommitted(g.Revision()+1)
}

// restore replaces the disk's content as leaderd restore does.
func (d *disk) restore(snapshot *raftpb.Snapshot, audit trail) {
	at := snapshot.GetMetadata()
	d.wipe()
	d.wiped, d.snapshot = false, snapshot
	d.hardState = &raftpb.HardState{Term: at.Term, Commit: at.Index}
	d.syncedState, d.trail, d.syncedTrail = d.hardState, audit, audit
}

// haltedAfterRestore handles a replica that halted because its log is from before a restore. No other replica may.
func (w *World) haltedAfterRestore(r *replica, err error) bool {
	if !r.disk.preRestore || !hasDiverged(err) {
		return false
	}
	r.gone = true
	w.probe("node from before a restore halts")
	w.tracef(r.Name, "finds that its log is from before the restore")
	return true
}

func hasDiverged(err error) bool {
	halt, ok := errors.AsType[*log.HaltError](err)
	return ok && halt.Cause == log.HaltDiverged
}

// checkRestored checks, well after the last fault, that a majority serves the restored log.
func (w *World) checkRestored() {
	// A registrar hands over when answers take 2/3 of the election timeout. With such links, an election may be under way at any time.
	unsteady := 2*(w.scenario.Network.DelayMax+w.scenario.SyncMax.D()) >= w.scenario.electionTimeout()*2/3
	var ready []core.NodeID
	for _, r := range w.replicas {
		if r.Up && (r.status.Ready || unsteady) && r.core.Registry().Revision() >= w.jump.to {
			ready = append(ready, r.id)
		}
	}
	if 2*len(ready) <= len(w.replicas) {
		w.checks.failf(check.DurableProperty, "", "only the replicas %v serve the restored log", ready)
	}
}

func restores() Scenario {
	s := baseline("restores", "a majority is restored from a backup, and the other replicas start again with their old disks")
	s.only = LogRaft
	s.SafetyOnly = true
	s.Duration, s.Quiet = Duration(20*sec), Duration(6*sec)
	s.Faults = []FaultRate{
		fault("restore", 4*sec, 500*ms, 6*sec),
		fault("replica-crash", 3*sec, 0, 0),
		fault("isolate-replica", 4*sec, 300*ms, 2*sec),
		fault("isolate-registrar", 2*sec, 700*ms, 2*sec),
	}
	s.vary = varyRecovery
	return s
}
