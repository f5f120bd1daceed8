package sim

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/sim/check"
)

// diskEvidence is what one incarnation of a replica can know about its disk, for [check.DiskEvidenceProperty].
type diskEvidence struct {
	// trusted is the newest entry that the replica may apply before it hears from a registrar; 0: there is no such limit.
	trusted uint64
	// The disk ended at lastIndex when the process started. Answers must be compared with that until startEnds.
	lastIndex uint64
	startEnds core.Time
	life      uint64 // by which it asks what the others know
	answered  map[core.NodeID]bool
	proof     string // that the disk was rolled back; empty: there is none
}

func (r *replica) newDiskEvidence() diskEvidence {
	d := r.disk
	e := diskEvidence{lastIndex: d.lastIndex(), answered: map[core.NodeID]bool{}, startEnds: core.MinTime}
	if d.damage != nil {
		e.trusted = max(d.snapshot.GetMetadata().GetIndex(), 1)
	} else if d.lostTail && d.jump == nil {
		e.startEnds = r.Clock.At(r.w.Now).Add(3 * r.w.scenario.electionTimeout())
	}
	return e
}

// noteEvidence notes a message that a turn takes.
func (r *replica) noteEvidence(m *log.Message) {
	e := &r.evidence
	if m.Raft != nil {
		e.trusted = 0
	}
	if f := m.Founding; f != nil && f.Answer && f.Life == e.life && !e.answered[m.From] {
		e.answered[m.From] = true
		if f.Index > e.lastIndex && r.Clock.At(r.w.Now) < e.startEnds && r.slow == 0 && !r.Paused {
			e.proof = r.w.replicas[m.From-1].Name
		}
	}
}

// checkEvidenceSent checks what a replica tells another about that one's disk. A claim beyond the committed entries
// would halt a healthy node whose uncommitted entries were replaced.
func (r *replica) checkEvidenceSent(m *log.Message) {
	e, f := &r.evidence, m.Founding
	switch {
	case m.Raft != nil && m.Raft.GetType() != raftpb.MsgPreVote && !e.answered[m.To]:
		e.startEnds = core.MinTime // the receiver now learns about the disk as it is, not as it was
	case f == nil:
	case !f.Answer:
		e.life = f.Life
	case !r.w.isCommitted(f.Index):
		r.w.checks.failf(check.DiskEvidenceProperty, "", "%s tells replica %d that it must hold entry %d, which is not committed", r.Name, m.To, f.Index)
	}
}

// checkEvidenceHeeded is called after each turn that did not halt the replica.
func (r *replica) checkEvidenceHeeded() {
	e := &r.evidence
	if e.proof != "" && r.turnAt < e.startEnds {
		r.w.checks.failf(check.DiskEvidenceProperty, "", "%s keeps running although %s has proved that its disk was rolled back", r.Name, e.proof)
	}
	e.proof = ""
	if e.trusted != 0 && r.status.Applied > e.trusted {
		r.w.checks.failf(check.DiskEvidenceProperty, "", "%s applies entry %d from a damaged log before a registrar has confirmed it", r.Name, r.status.Applied)
	}
}
