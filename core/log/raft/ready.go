package raft

import (
	"cmp"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
)

func (l *Log) HasReady() bool {
	return l.node.HasReady() || l.checkpoint != nil || l.unsaved != nil || l.broken != nil || (l.founding != nil && l.founding.marking)
}

func (l *Log) Ready(rd *log.Ready) error {
	if l.node.HasReady() {
		l.current = l.node.Ready()
	} else {
		l.current = raft.Ready{}
	}
	rd.Batch.HardState, rd.Batch.Entries = cmp.Or(l.current.HardState, l.unsaved), l.current.Entries
	l.unsaved, l.write = nil, write{began: l.env.Now}
	if l.founding != nil && l.founding.marking {
		rd.Batch.HardState = foundingMark()
	}
	if !raft.IsEmptySnap(l.current.Snapshot) {
		l.prepareInstall(&rd.Batch)
	}
	l.markRepaired(&rd.Batch)
	rd.Batch.Checkpoint, rd.Batch.CompactTo = l.checkpoint, l.compactTo
	if len(l.auditBatch) > 0 {
		l.markAudit(&rd.Batch, l.auditBatch, l.appliedIndex)
	}
	for i, m := range l.current.Messages {
		if m.GetType() == raftpb.MsgHeartbeat && repeated(l.current.Messages[i+1:], m) || l.needless(m) || l.relayed(m) {
			continue
		}
		switch m.GetType() {
		case raftpb.MsgApp, raftpb.MsgHeartbeat:
			// Who sends these has won its election, so its vote is durable, and it counts itself
			// among those who have an entry only after Advance.
			rd.Early = append(rd.Early, l.envelope(m))
		default:
			rd.Messages = append(rd.Messages, l.envelope(m))
		}
	}
	l.answered.asked = false
	return l.broken
}

// prepareInstall decodes a received snapshot and adds the audit records that came
// with it.
func (l *Log) prepareInstall(b *log.Batch) {
	restored, err := registryFrom(l.current.Snapshot, l.env.Config.MaxVersion)
	if err != nil {
		// After a restart the registrar sends the snapshot again, which helps only if it was garbled.
		if _, garbled := registry.DecodeSnapshot(l.current.Snapshot.GetData()); garbled == nil {
			err = &log.HaltError{Cause: log.HaltUnusable, Err: err}
		}
		l.fail(err)
		return
	}
	if l.lacksRecords(restored) {
		l.fail(l.otherHistory())
		return
	}
	l.restored = restored
	b.Install = l.current.Snapshot
	l.checkpoint, l.compactTo = nil, 0 // a checkpoint of this replica is older
	if b.Install.GetMetadata().GetIndex() <= l.auditedTo {
		return // the audit trail survived the damage of the log
	}
	records, ok := restored.History().AfterSeq(l.auditSeq, core.MaxHistory)
	if !ok { // the snapshot lacks some of the skipped records: the chain restarts after the gap
		records = restored.History().Records()
	}
	l.markAudit(b, records, l.current.Snapshot.GetMetadata().GetIndex())
}

func (l *Log) markAudit(b *log.Batch, records []*core.Record, to uint64) {
	b.Records, b.AuditedTo = records, to
	l.auditedTo, l.auditBatch = to, nil
	if n := len(records); n > 0 {
		l.auditSeq = records[n-1].GetSeq()
	}
}

// Advance updates the state in memory to what is now durable.
func (l *Log) Advance() (p log.Progress, err error) {
	l.noteWrite()
	rd := l.current
	l.current = raft.Ready{}
	if l.founding != nil && l.founding.marking {
		l.marked()
	}
	if !raft.IsEmptySnap(rd.Snapshot) {
		if err := l.installed(rd.Snapshot); err != nil {
			return p, err
		}
		p.Restored, l.restored = l.restored, nil
	}
	if err := l.store(rd); err != nil {
		return p, err
	}
	if l.recovery != nil && l.recovery.repairing {
		l.recovery = nil
	}
	l.overtakeRival()
	p.Lead = l.Lead()
	for _, e := range rd.CommittedEntries {
		committed, err := l.committed(e)
		if err != nil {
			return p, fmt.Errorf("entry %d: %w", e.GetIndex(), err)
		}
		p.Entries = append(p.Entries, committed)
	}
	for _, rs := range rd.ReadStates {
		l.confirmed(&p, rs)
	}
	if !isEmptyReady(&rd) {
		l.node.Advance(rd)
	}
	return p, nil
}

func isEmptyReady(rd *raft.Ready) bool {
	return rd.SoftState == nil && rd.HardState == nil && rd.Entries == nil && rd.Snapshot == nil &&
		rd.CommittedEntries == nil && rd.Messages == nil && rd.ReadStates == nil
}

func (l *Log) store(rd raft.Ready) error {
	if hs := rd.HardState; hs != nil {
		if err := l.storage.SetHardState(hs); err != nil {
			return err
		}
		l.commit = hs.GetCommit()
		if hs.GetVote() != l.vote || hs.GetTerm() != l.env.Term {
			l.vote = hs.GetVote()
			// If the winner has already been heard, its message has set the timer.
			if l.vote != 0 && l.vote != uint64(l.env.Config.ID) && l.Lead().Leader == 0 {
				l.awaitsTurn = false
				l.timer.Reset(l.env.Now) // a vote was granted
			}
		}
	}
	l.checkpoint, l.compactTo = nil, 0
	l.witnessEntries(rd.Entries)
	return l.storage.Append(rd.Entries)
}

// installed restarts the log from a snapshot that is now durable.
func (l *Log) installed(snap *raftpb.Snapshot) error {
	l.appliedIndex = snap.GetMetadata().GetIndex()
	l.confState = snap.GetMetadata().GetConfState()
	l.replayCheck = nil
	return l.storage.install(snap)
}

// committed converts an entry of raft.
func (l *Log) committed(e *raftpb.Entry) (log.Entry, error) {
	l.logBytes += len(e.GetData())
	entry := log.Entry{Index: e.GetIndex(), Term: e.GetTerm(), Data: e.GetData()}
	switch e.GetType() {
	case raftpb.EntryNormal:
		return entry, nil
	case raftpb.EntryConfChangeV2:
		return entry, l.changeMembers(&entry)
	}
	return entry, errors.New("a change of the voters has a form that this build does not know")
}

// Applied keeps the records of an entry until they are written to the audit trail.
func (l *Log) Applied(index uint64, out *registry.Outcome) ([]*core.Record, error) {
	l.appliedIndex = index
	for _, rec := range out.Records {
		if c := l.replayCheck; c != nil && rec.GetSeq() == c.GetSeq() {
			l.replayCheck = nil
			if string(c.GetHash()) != string(rec.GetHash()) {
				return nil, fmt.Errorf("replaying the log gives a different audit record %d than the stored one: the log or the audit trail belongs to another node", c.GetSeq())
			}
		}
	}
	if index <= l.auditedTo || len(out.Records) == 0 {
		return nil, nil
	}
	l.auditBatch = append(l.auditBatch, out.Records...)
	return out.Records, nil
}
