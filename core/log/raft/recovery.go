package raft

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
)

// How a replica recovers when its disk may have lost acknowledged entries or votes.
//
// The disk gives a bound on every term that it held before the damage. The replica restarts
// in the term after that bound, and neither votes nor campaigns until its log holds an entry
// of a term above the bound. This is safe for three reasons:
//
//   - Every forgotten vote belongs to a term that the replica has left. It cannot vote there
//     again, or help a registrar that it had already deposed.
//   - A registrar above the bound was elected by a majority without this replica, so it has
//     every committed entry. They all precede the first entry of its term.
//   - raft never resends what a follower has acknowledged in the current term. The higher
//     term forces an election, and the new registrar probes this replica's log again.
//
// Only raft's own messages are used, so the registrar may run an older release. The disk
// reports the damage until the repair is durable, so a restart continues the recovery.

// recovery is the state of a replica whose log is damaged.
type recovery struct {
	log.Damage
	alone     bool // the rest of the log names no other node
	repairing bool // the current batch completes the repair
}

// salvage returns the part of a damaged disk that the replica can start from, including the
// snapshot; that is nil if the registrar must send one.
func (l *Log) salvage(boot log.Boot) log.Boot {
	if boot.Snapshot == nil {
		if voters := bootstrapVoters(boot.Entries); voters != nil && boot.Entries[0].GetIndex() == firstIndex+1 {
			boot.Snapshot = FirstSnapshot(voters, firstIndex, nil)
		} else {
			boot.Entries = nil
		}
	}
	term, vote := boot.HardState.GetTerm(), boot.HardState.GetVote()
	if term <= boot.Damage.MaxTerm {
		term, vote = boot.Damage.MaxTerm+1, 0
	}
	// The lost writes may have replaced entries that are left, so a stored commit index proves
	// nothing about those entries.
	boot.HardState = &raftpb.HardState{Term: &term, Vote: &vote, Commit: new(boot.Snapshot.GetMetadata().GetIndex())}
	boot.AuditedTo = 0
	l.recovery = &recovery{Damage: *boot.Damage, alone: l.keptAlone(&boot)}
	l.unsaved = boot.HardState
	return boot
}

// keptAlone reports whether the rest of the log names this node as its only member. The configuration cannot show that,
// because the cluster may have grown since it was written.
func (l *Log) keptAlone(boot *log.Boot) bool {
	c := &l.env.Config
	if boot.Snapshot == nil {
		return false
	}
	meta := boot.Snapshot.GetMetadata()
	changed := slices.ContainsFunc(boot.Entries, func(e *raftpb.Entry) bool {
		return e.GetType() == raftpb.EntryConfChangeV2 && e.GetIndex() > meta.GetIndex()
	})
	conf := meta.GetConfState()
	return !changed && len(conf.GetVotersOutgoing())+len(conf.GetLearners()) == 0 && slices.Equal(conf.GetVoters(), []uint64{uint64(c.ID)})
}

// abstains reports whether a message must be dropped because it could make a damaged replica
// vote or campaign. raft rejects a request of an older term, which tells the sender the new term.
func (l *Log) abstains(m *raftpb.Message) bool {
	if l.recovery == nil {
		return false
	}
	switch m.GetType() {
	case raftpb.MsgVote, raftpb.MsgPreVote, raftpb.MsgTimeoutNow:
		return m.GetTerm() >= l.node.BasicStatus().GetTerm()
	}
	return false
}

// awaitRepair replaces the campaign of a damaged replica. A sole voter halts, because no
// registrar can appear. The lost entries may have added nodes, so it has listened for an election timeout, and
// listens again at every start.
func (l *Log) awaitRepair() {
	if l.recovery.alone {
		l.fail(&log.HaltError{Cause: log.HaltUnusable, Err: fmt.Errorf("%w: %s, and no other voter has a copy; if it continued, fencing tokens could be issued twice. "+
			"Save what is left with leaderd backup (or use an earlier backup), move the data directory aside, and run leaderd restore", ErrLostLog, l.recovery.Reason)})
	}
}

// markRepaired makes a batch end the recovery if the batch holds an entry or a snapshot of a
// term above the bound.
func (l *Log) markRepaired(b *log.Batch) {
	if l.recovery == nil {
		return
	}
	newest := b.Install.GetMetadata().GetTerm()
	if n := len(b.Entries); n > 0 {
		newest = b.Entries[n-1].GetTerm()
	}
	b.Repaired = newest > l.recovery.MaxTerm
	l.recovery.repairing = b.Repaired
}

func (l *Log) notRecovered() string {
	reason := "this node's log is damaged (" + l.recovery.Reason + "); it does not vote until the registrar has refilled the log"
	if l.env.Lead == 0 {
		reason += ". There is no registrar yet: a majority of the voters must be running and undamaged. " +
			"If that is no longer possible, or this is the only node, rebuild the cluster with leaderd backup and leaderd restore"
	}
	return reason
}
