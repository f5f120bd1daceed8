package sim

import (
	"math"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
)

// fenceJump is an operator's `leaderd fence jump` on a Raft log. It raises the revision far above the index of the log.
// A run has at most one.
type fenceJump struct {
	to    uint64 // the revision of its entry; 0: none was requested
	index uint64 // of its entry; 0: no replica has applied it yet
	begun bool   // a term after the jump has been opened
}

// opens must be called when a term is opened. It reports whether that is the first after the jump, which deposes any registrar.
func (j *fenceJump) opens(term uint64) bool {
	first := j.to != 0 && term >= j.to && !j.begun
	j.begun = j.begun || first
	return first
}

// requestJump stops some nodes, and leaves the request for a jump in their data directories.
func (n *nemesis) requestJump(time.Duration) {
	w := n.w
	if !w.mayJump() {
		return
	}
	c := n.newJump()
	first := n.anyReplica()
	for _, r := range w.replicas {
		if r == first || n.rng.IntN(2) == 0 {
			n.crash(r)
			r.disk.jump = c
		}
	}
}

func (w *World) mayJump() bool {
	return w.jump.to == 0 && w.store == nil && w.scenario.Spares == 0 && w.checks.reference.clusterID != ""
}

// newJump returns the request for the run's jump.
func (n *nemesis) newJump() *logpb.Command {
	w, ref := n.w, &n.w.checks.reference
	above := max(ref.revision, ref.fence)
	w.jump.to = above + 1<<30
	jump := &logpb.JumpFence{To: w.jump.to, Above: above, LongestTtlNs: int64(pick(n.rng, 0, 3*sec))}
	c := &logpb.Command{RequestId: "jump", CorrelationId: "jump", Actor: "operator", Base: math.MaxUint64}
	c.Kind = &logpb.Command_JumpFence{JumpFence: jump}
	return c
}

// revisionOf returns the revision of the entry at an index.
func (j *fenceJump) revisionOf(index uint64) uint64 {
	if j.index == 0 || index < j.index {
		return index
	}
	return index - j.index + j.to
}

// indexOf is the inverse of revisionOf.
func (j *fenceJump) indexOf(revision uint64) uint64 {
	if j.index == 0 || revision < j.to {
		return revision
	}
	return revision - j.to + j.index
}
