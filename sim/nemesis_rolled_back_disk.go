package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/logpb"
)

func init() {
	faults["disk-rolled-back"] = (*nemesis).rollBackDisk
}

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
