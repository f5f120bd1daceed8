package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

// maxLostWrites is how many synced writes one damage can take, unless it takes the snapshot too.
const maxLostWrites = 32

// logImage is a raft log after one synced write.
type logImage struct {
	hardState *raftpb.HardState
	entries   []*raftpb.Entry
}

// remember keeps the log as it is now, for a later damage to return to.
func (d *disk) remember() {
	d.maxTerm = max(d.maxTerm, d.hardState.GetTerm())
	d.past = append(d.past[max(0, len(d.past)-maxLostWrites):], logImage{d.hardState, d.entries})
}

// damageDisk crashes a replica and takes some of its synced writes. Half of the time it does so
// where that matters most: another follower is cut off for a while, then the registrar is cut
// off instead, and the damaged replica and the lagging one could elect a registrar.
func (n *nemesis) damageDisk(d time.Duration) {
	victim, lagging, registrar := n.anyReplica(), n.anyReplica(), n.registrar()
	if victim == lagging || victim == registrar || lagging == registrar {
		n.damage(victim)
		return
	}
	n.isolate(lagging, d)
	n.w.After(d, func() {
		if !n.over {
			n.isolate(registrar, 3*sec)
			n.damage(victim)
		}
	})
}

func (n *nemesis) damage(r *replica) {
	damaged := n.w.countDisks(func(d *disk) bool { return !d.whole() && d != r.disk })
	// A damaged majority stops the cluster for the rest of the run, so that is rare.
	if !r.disk.founded() || 2*(damaged+1) > len(n.w.replicas) && n.rng.IntN(10) > 0 {
		return
	}
	n.crash(r)
	r.disk.loseWrites(n.rng)
	n.w.tracef(r.Name, "finds its log damaged: it ends at entry %d of term %d", r.disk.lastIndex(), r.disk.hardState.GetTerm())
	n.w.After(n.left()+n.w.scenario.Quiet.D()*9/10, r.checkRepaired)
}

// loseWrites returns the log to an earlier state. The commit index and the audit trail are
// stored apart from the log, so they stay.
func (d *disk) loseWrites(rng *rand.Rand) {
	d.damage = &log.Damage{Reason: "injected", MaxTerm: d.maxTerm + rng.Uint64N(3)}
	d.maxTerm = d.damage.MaxTerm
	d.past = d.past[:rng.IntN(len(d.past)+1)]
	var left logImage
	if n := len(d.past); n > 0 {
		left = d.past[n-1]
	}
	if rng.IntN(6) == 0 {
		d.snapshot, d.past, left.entries = nil, nil, nil
	}
	d.hardState = &raftpb.HardState{Term: new(left.hardState.GetTerm()), Vote: new(left.hardState.GetVote()), Commit: new(d.hardState.GetCommit())}
	d.syncedState, d.entries = d.hardState, left.entries
	d.compact(d.snapshot.GetMetadata().GetIndex())
}

// whole reports whether a replica can vote with this disk.
func (d *disk) whole() bool { return d.damage == nil && d.verdict == nil && !d.wiped }

func (w *World) countDisks(matches func(*disk) bool) int {
	return lists.Count(w.replicas, func(r *replica) bool { return matches(r.disk) })
}

// checkRepaired checks, well after the last fault, that a damaged replica has recovered if the
// undamaged replicas are a majority.
func (r *replica) checkRepaired() {
	w := r.w
	if w.scenario.contested() {
		return
	}
	if whole := w.countDisks((*disk).whole); r.disk.damage != nil && r.disk.verdict == nil && 2*whole > len(w.replicas) {
		w.checks.failf(check.DurableProperty, "", "%s is still damaged, although %d replicas could refill its log", r.Name, whole)
	}
}

// checkAbstains checks that a damaged replica neither votes nor campaigns, and has left every
// term that it may have forgotten.
func (r *replica) checkAbstains(m *raftpb.Message) {
	damage := r.disk.damage
	if damage == nil || m.GetType() == raftpb.MsgReadIndex {
		return
	}
	elects := slices.Contains([]raftpb.MessageType{raftpb.MsgVote, raftpb.MsgPreVote, raftpb.MsgVoteResp, raftpb.MsgPreVoteResp}, m.GetType())
	r.demand(!elects || m.GetReject(), "sends %v while its log is damaged", m.GetType())
	r.demand(m.GetTerm() > damage.MaxTerm, "speaks in term %d, and may have forgotten terms up to %d", m.GetTerm(), damage.MaxTerm)
}

func damagedDisks() Scenario {
	s := baseline("damaged-disks", "disks lose synced entries, votes and snapshots, while other replicas are down, cut off or behind")
	s.only = LogRaft
	s.SafetyOnly = true
	s.Duration, s.Quiet = Duration(30*sec), Duration(10*sec)
	s.Faults = []FaultRate{
		fault("disk-damaged", 2*sec, 300*ms, 2*sec),
		fault("replica-crash", 3*sec, 0, 0),
		fault("all-crash", 15*sec, 0, 0),
		fault("isolate-registrar", 6*sec, 300*ms, 2*sec),
		fault("one-way-link", 6*sec, 300*ms, 2*sec),
	}
	s.vary = varyRecovery
	return s
}

// varyRecovery varies from how many replicas a log is refilled, and whether by entries or by a snapshot.
func varyRecovery(s *Scenario, rng *rand.Rand) {
	s.Replicas = []int{3, 3, 5}[rng.IntN(3)]
	s.SnapshotEntries = []uint64{8, 10_000}[rng.IntN(2)]
	s.Network.Late, s.Network.LateMax = rng.IntN(50), 2*sec
}
