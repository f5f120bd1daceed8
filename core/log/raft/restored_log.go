package raft

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// How a log that was restored or rolled back is kept apart from the nodes that still hold the former log.
//
// Such a log would use the former log's terms again, and raft tells entries apart only by index and term. So a replica
// that an operator has asked for a jump first raises its term to the jump's number, which follows the wall clock.
// Raising a term is always safe. It has three effects:
//
//   - What a node knows about this replica from a lower term describes the former log, and proves no rollback.
//   - A node with the former log wins no vote from a replica that has an entry of the new terms.
//   - That node finds that the registrar contradicts its committed entries, and it alone halts.
//
// A restored log has no entry at first, so every former log would look newer. Until its first entry, a restored replica
// therefore ignores messages and candidates from before the backup's newest audit record.

// minLeap is the least distance between the terms before and after a jump. The wall clock needs a second for it, and
// elections never get that far.
const minLeap = 1 << 20

// leap raises the term if an operator has asked for a jump that the log does not hold yet.
func (l *Log) leap() {
	if !l.jumpPending() || l.appliedIndex < l.bootCommit {
		return
	}
	term, self := max(l.jump.To, l.firstRestoredTerm()), uint64(l.env.Config.ID)
	if l.node.BasicStatus().GetTerm() < term {
		// raft has no call for this, but adopts the term of any response. It refuses only if this replica is no member.
		_ = l.node.Step(&raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: &self, To: &self, Term: &term})
	}
}

// jumpPending reports whether an operator has accepted a rollback with leaderd fence jump or leaderd restore, and
// the log does not hold that jump yet.
func (l *Log) jumpPending() bool {
	return l.jump != nil && !l.env.Registry.JumpedOver(l.jump.Above)
}

// predatesJump reports whether this replica has leapt over a term.
func (l *Log) predatesJump(term uint64) bool {
	return term < l.jump.GetTo() && l.jump.GetTo() <= l.node.BasicStatus().GetTerm()
}

// firstRestoredTerm returns the lowest term of a restored log that has no entry yet, and 0 for any other log. It is the
// same on all nodes that were restored from one backup.
func (l *Log) firstRestoredTerm() uint64 {
	if !l.jumpPending() {
		return 0
	}
	last, _ := l.storage.LastIndex()
	if term, _ := l.storage.Term(last); term != firstTerm || last == firstIndex {
		return 0
	}
	return registry.JumpTo(0, l.env.Registry.History().Last().GetWallNs())
}

// ofFormerLog reports whether a restored replica without entries must ignore a message.
func (l *Log) ofFormerLog(from core.NodeID, m *raftpb.Message) bool {
	first := l.firstRestoredTerm()
	switch m.GetType() {
	case raftpb.MsgVote, raftpb.MsgPreVote:
		return m.GetLogTerm() != firstTerm && m.GetLogTerm() < first
	case raftpb.MsgApp, raftpb.MsgHeartbeat:
		if m.GetTerm() < first {
			l.formerLead = from
		}
	}
	return m.GetTerm() < first
}

// notRestoredAlike says why a restored replica does not follow the registrar that it has heard from.
func (l *Log) notRestoredAlike() string {
	return fmt.Sprintf("this node was restored from a backup, but %s leads the log from before the restore. "+
		"To restore the cluster, stop and restore the other nodes too. Otherwise replace this node. %s", l.env.NodeName(l.formerLead), l.replaceBy())
}
