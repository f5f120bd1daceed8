package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/logpb"
)

// rollBackDisk copies every disk, and later restores one of the copies. It chooses a replica whose
// rollback all others can prove, because only then is the cluster guaranteed to be safe.
func (n *nemesis) rollBackDisk(d time.Duration) {
	w := n.w
	copies := make([]disk, len(w.replicas))
	for i, r := range w.replicas {
		copies[i] = *r.disk
	}
	w.After(d, func() {
		rolledBack := w.countDisks(func(d *disk) bool { return d.rolledBack })
		i := slices.IndexFunc(w.replicas, func(r *replica) bool { return w.allProve(r, &copies[r.id-1]) })
		if n.over || i < 0 || 2*(rolledBack+1) > len(w.replicas) {
			return
		}
		r := w.replicas[i]
		n.crash(r)
		w.tracef(r.Name, "is restored from a copy of term %d", copies[i].hardState.GetTerm())
		*r.disk = copies[i]
		r.disk.rolledBack = true
	})
}

// allProve reports whether every other replica holds an entry that r proposed in a later term
// than a copy of its disk has reached.
func (w *World) allProve(r *replica, older *disk) bool {
	proves := func(e *raftpb.Entry) bool {
		entry := &logpb.Entry{}
		return e.GetTerm() > older.hardState.GetTerm() && proto.Unmarshal(e.GetData(), entry) == nil && entry.Proposer == uint64(r.id)
	}
	return older.hardState != nil && len(w.replicas) == w.countDisks(func(d *disk) bool {
		return d == r.disk || slices.ContainsFunc(d.entries, func(e *raftpb.Entry) bool { return e.GetIndex() <= d.syncedState.GetCommit() && proves(e) })
	})
}

// checkStaysOut checks that a replica whose rollback can be proved takes no part in raft. A
// pre-vote request changes nothing.
func (r *replica) checkStaysOut(m *raftpb.Message) {
	r.demand(!r.disk.rolledBack || m.GetType() == raftpb.MsgPreVote, "sends %v from a disk that was rolled back", m.GetType())
}

func rolledBackDisks() Scenario {
	s := baseline("rolled-back-disks", "a former registrar's disk is restored from an older copy, and the replica is restarted after it has halted")
	s.only = LogRaft
	s.SafetyOnly = true
	s.SnapshotEntries = 10_000 // the entries that prove a rollback stay in the log
	s.Duration, s.Quiet = Duration(20*sec), Duration(4*sec)
	s.Faults = []FaultRate{
		fault("disk-rolled-back", 2*sec, 1*sec, 6*sec),
		fault("replica-crash", 3*sec, 0, 0),
		fault("all-crash", 10*sec, 0, 0),
		fault("isolate-replica", 4*sec, 300*ms, 2*sec),
		fault("isolate-registrar", 3*sec, 700*ms, 2*sec),
	}
	s.vary = func(s *Scenario, rng *rand.Rand) {
		s.Replicas = []int{3, 3, 5}[rng.IntN(3)]
		s.Network.Late, s.Network.LateMax = rng.IntN(50), 2*sec
	}
	return s
}

// loseTail copies a follower's disk, and restores the copy after d. It does so only if the other replicas hold all
// that is lost, so the cluster is safe whether or not it notices. The follower restarts when only the former registrar
// can prove the rollback, and that one's answer comes late.
func (n *nemesis) loseTail(d time.Duration) {
	w, r := n.w, n.anyReplica()
	older := *r.disk
	w.After(d, func() {
		registrar := n.registrar()
		if n.over || r == registrar || !w.mayLoseTail(r, &older) {
			return
		}
		for _, o := range w.replicas {
			if o != registrar {
				n.hasty = o != r
				n.crash(o)
				n.hasty = false
			}
		}
		w.tracef(r.Name, "is restored from a copy that ends at entry %d instead of %d", older.lastIndex(), r.disk.lastIndex())
		*r.disk = older
		r.disk.lostTail = true
		w.probe("disk lost its tail")
		n.cutLinks(bothWays(r.at, registrar.at), spread(n.rng, 1500*ms))
		n.askToHandOver(registrar)
		w.After(spread(n.rng, 400*ms), r.boot)
	})
}

// mayLoseTail reports whether restoring a copy of r's disk loses entries, but no vote and nothing that another disk lacks.
func (w *World) mayLoseTail(r *replica, older *disk) bool {
	now, last := r.disk, r.disk.entry(r.disk.lastIndex())
	intact := func(d *disk) bool {
		return d.whole() && !d.rolledBack && !d.lostTail
	}
	if last == nil || len(w.replicas) < 3 || !intact(older) || older.lastIndex() >= last.GetIndex() || older.jump != now.jump ||
		older.syncedState.GetTerm() != now.hardState.GetTerm() || older.syncedState.GetVote() != now.hardState.GetVote() {
		return false
	}
	return len(w.replicas) == w.countDisks(func(d *disk) bool {
		return intact(d) && d.entry(last.GetIndex()).GetTerm() == last.GetTerm() && d.hardState.GetCommit() >= last.GetIndex()
	})
}
