package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/log/raft"
)

// wipe empties a disk.
func (d *disk) wipe() {
	*d = disk{w: d.w, process: d.process, replica: d.replica, rng: d.rng, syncMin: d.syncMin, syncMax: d.syncMax, wiped: true}
}

// wipeVoter empties a replica's disk and crashes it; it restarts as always. The last disk
// with the log is spared: without it no replica could know that there was a log.
func (n *nemesis) wipeVoter(time.Duration) {
	r := n.anyReplica()
	if r.disk.founded() && !slices.ContainsFunc(n.w.replicas, func(o *replica) bool { return o != r && o.disk.founded() }) {
		return
	}
	n.crash(r)
	n.w.tracef(r.Name, "loses its disk")
	r.disk.wipe()
}

// founded reports whether a disk holds a raft log.
func (d *disk) founded() bool {
	boot := log.Boot{HardState: d.hardState, Snapshot: d.snapshot, Entries: d.entries}
	return boot.Founding() == log.FoundingOver
}

// haltedByLostLog handles a replica that halted because it lost its log.
func (w *World) haltedByLostLog(r *replica, err error) bool {
	if !errors.Is(err, raft.ErrLostLog) {
		return false
	}
	r.gone = !r.disk.rolledBack // a rolled-back replica is restarted, and must stay halted
	w.probe("node lost its log")
	w.tracef(r.Name, "finds that it lost its log")
	beyondRepair := r.disk.damage != nil && len(w.replicas) == 1
	if !r.disk.wiped && !r.disk.rolledBack && !r.disk.lostTail && !beyondRepair {
		w.checks.durable.Lost(w.Now, r.id, err.Error())
	}
	return true
}

func lostDisks() Scenario {
	s := baseline("lost-disks", "voters lose their disks at any moment from the founding on, while others are down, cut off or behind")
	s.only = LogRaft
	s.SafetyOnly = true
	s.Duration, s.Quiet = Duration(20*sec), Duration(4*sec)
	s.Faults = []FaultRate{
		fault("voter-wiped", 2*sec, 0, 0),
		fault("replica-crash", 1*sec, 0, 0),
		fault("all-crash", 8*sec, 0, 0),
		fault("isolate-replica", 2*sec, 300*ms, 3*sec),
		fault("isolate-registrar", 3*sec, 300*ms, 3*sec),
		fault("one-way-link", 3*sec, 300*ms, 3*sec),
	}
	s.vary = func(s *Scenario, rng *rand.Rand) {
		s.Replicas = 3 + 2*rng.IntN(2)
		s.SnapshotEntries = []uint64{8, 10_000}[rng.IntN(2)]
		s.Network.DelayMax = []time.Duration{3 * ms, 300 * ms}[rng.IntN(2)] // the founding takes as long
		s.Network.Late, s.Network.LateMax = rng.IntN(200), 4*sec
		pace := Duration(1 + rng.IntN(4))
		for i := range s.Faults {
			s.Faults[i].Every = s.Faults[i].Every * pace * 2 / 5
		}
	}
	return s
}
