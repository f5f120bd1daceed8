package raft

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// A committed entry of a raft log never changes. A registrar that sends a different entry
// for a committed index leads a majority whose disks were set back, and may give fences
// again that this replica knows to be given. So this replica asks it to jump above them, and
// halts: its own log is of no use to the others any more.

// contradicts reports whether a registrar's message differs from what is committed here.
// Messages of an older term do not count: a deposed registrar may send entries that were
// never committed.
func (l *Log) contradicts(m *raftpb.Message) bool {
	if t := m.GetType(); t != raftpb.MsgApp && t != raftpb.MsgSnap || m.GetTerm() < l.node.BasicStatus().GetTerm() {
		return false
	}
	committed := max(l.appliedIndex, l.bootCommit) // committed and in the storage; raft may know of later commits
	newest, _ := l.storage.Term(committed)
	otherTerm := func(index, term uint64) bool {
		if index == 0 || index > committed {
			return false
		}
		mine, err := l.storage.Term(index)
		if err != nil { // it is in the snapshot only
			return term > newest
		}
		return mine != term
	}
	// raft would acknowledge any message that begins among the committed entries, without comparing it.
	if snap := m.GetSnapshot().GetMetadata(); otherTerm(m.GetIndex(), m.GetLogTerm()) || otherTerm(snap.GetIndex(), snap.GetTerm()) {
		return true
	}
	return slices.ContainsFunc(m.GetEntries(), func(e *raftpb.Entry) bool {
		if e.GetIndex() > committed {
			return false
		}
		mine, err := l.storage.Entries(e.GetIndex(), e.GetIndex()+1, math.MaxUint64)
		return otherTerm(e.GetIndex(), e.GetTerm()) || err == nil && !bytes.Equal(mine[0].GetData(), e.GetData())
	})
}

// lacksRecords reports whether a received snapshot lacks the newest audit record that was applied here. The answer is
// false if the snapshot's records do not reach back that far.
func (l *Log) lacksRecords(snapshot *registry.Registry) bool {
	seq, hash := l.env.Registry.History().Head()
	if head, _ := snapshot.History().Head(); seq == 0 || head < seq {
		return head < seq
	}
	same, _ := snapshot.History().AfterSeq(seq-1, 1)
	return len(same) == 1 && same[0].GetSeq() == seq && !bytes.Equal(same[0].GetHash(), hash)
}

func (l *Log) otherHistory() error {
	return diverged("the other nodes' data directories were rolled back or restored: the registrar's snapshot lacks audit records that are committed here. "+
		"Unless that was done with leaderd restore or leaderd fence jump, stop all nodes and run leaderd fence jump. Then replace this node. %s", l.replaceBy())
}

func diverged(format string, args ...any) error {
	return &log.HaltError{Cause: log.HaltDiverged, Err: fmt.Errorf(format, args...)}
}

// requestJump asks the registrar for the jump, if it is one of this log's voters. The
// replica halts at the next message, when the request has been sent.
func (l *Log) requestJump(registrar core.NodeID, term uint64) {
	r := l.env
	if !slices.Contains(l.confState.GetVoters(), uint64(registrar)) { // this log's numbers mean nothing there
		l.fail(diverged("this node's data directory holds the log of a different registry than the one that %s leads; replace this node. %s", r.NodeName(registrar), l.replaceBy()))
		return
	}
	above := r.Registry.HighestGiven()
	jump := r.Own(&logpb.Command{Kind: &logpb.Command_JumpFence{JumpFence: &logpb.JumpFence{To: registry.JumpTo(above, r.Wall), Above: above, LongestTtlNs: int64(r.Registry.LongestLease())}}})
	jump.Base = math.MaxUint64 // this replica's revision is of another history
	l.outbox = append(l.outbox, log.Message{From: r.Config.ID, To: registrar, Proposal: []*logpb.Command{jump}})
	if newest, _ := l.storage.Term(l.appliedIndex); term > newest+minLeap {
		l.haltNext = diverged("this node's data is from before a restore or a fence jump: %s leads the log that replaced it. "+
			"Do not restore the cluster from this node; replace it. %s", r.NodeName(registrar), l.replaceBy())
		return
	}
	l.haltNext = diverged("the other nodes' data directories were rolled back: %s leads a log that lacks entries committed here, up to entry %d. "+
		"It was asked to advance the fencing counter past every number that this node knows (as leaderd fence jump does); the missing entries are lost, "+
		"and fencing tokens issued since the rollback may have been issued before. "+
		"If this node has the better data, back it up, stop all nodes, and restore every node into an empty data directory. Otherwise replace it. %s", l.env.NodeName(registrar), l.appliedIndex, l.replaceBy())
}
