package raft

import (
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// raftStorage is the log as raft reads it.
type raftStorage struct {
	*raft.MemoryStorage                  // its snapshot has no data
	snapshot            *raftpb.Snapshot // the latest, with data; shared, so never modified
	changedAt           uint64           // index of the latest change of the members
}

// Snapshot implements raft.Storage. A node that joins can only start from a snapshot that
// lists it as a member. Until there is one, raft asks again.
func (s *raftStorage) Snapshot() (*raftpb.Snapshot, error) {
	if s.index() < s.changedAt {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return s.snapshot, nil
}

// index is that of the latest snapshot.
func (s *raftStorage) index() uint64 { return s.snapshot.GetMetadata().GetIndex() }

// install restarts the log from a snapshot.
func (s *raftStorage) install(snap *raftpb.Snapshot) error {
	err := s.ApplySnapshot(&raftpb.Snapshot{Metadata: snap.GetMetadata()})
	if err == nil {
		s.snapshot = snap
	}
	return err
}

// Settled returns a checkpoint to be taken of the registry, if enough entries were
// applied since the last one or the members changed. Half as many stay in the log, for
// followers that are a little behind.
func (l *Log) Settled() (*log.Checkpoint, error) {
	applied, last := l.appliedIndex, l.storage.index()
	full := l.logBytes > core.MaxLogBytes
	record, _ := l.env.Registry.History().Head()
	slowReplay := record > l.snapshotRecord+log.MaxReplayRecords+uint64(l.env.Config.ID)%16*1024 // not all replicas at once
	if l.taking || applied == last || (!full && !slowReplay && last >= l.storage.changedAt && l.period(applied) == l.period(last)) {
		return nil, nil
	}
	term, err := l.storage.Term(applied)
	if err != nil {
		return nil, fmt.Errorf("a checkpoint: %w", err)
	}
	c := &log.Checkpoint{State: l.env.Registry.Snapshot(), Keep: l.env.Config.SnapshotEntries / 2, Meta: &raftpb.SnapshotMetadata{Index: &applied, Term: &term, ConfState: l.confState}}
	if full {
		c.Keep = 0
	}
	l.taking, l.logBytes, l.snapshotRecord = true, 0, record
	return c, nil
}

// period is the number of the stretch of SnapshotEntries that an index is in. The stretches
// begin elsewhere on each replica, so that not all take a checkpoint at the same time.
func (l *Log) period(index uint64) uint64 {
	every := l.env.Config.SnapshotEntries
	return (index + uint64(l.env.Config.ID)%16*every/16) / every
}

// taken adds a finished checkpoint to the next batch, unless a newer snapshot was received
// meanwhile.
func (l *Log) taken(t *log.CheckpointTaken) error {
	l.taking = false
	index := t.Checkpoint.Meta.GetIndex()
	if t.Err != nil {
		return fmt.Errorf("the checkpoint at index %d: %w", index, t.Err)
	}
	if index <= l.storage.index() {
		return nil
	}
	if _, err := l.storage.CreateSnapshot(index, t.Checkpoint.Meta.GetConfState(), nil); err != nil {
		return err
	}
	l.storage.snapshot, l.checkpoint = t.Snapshot, t.Snapshot
	l.checkpoints++
	if first, _ := l.storage.FirstIndex(); index >= first+t.Checkpoint.Keep {
		l.compactTo = index - t.Checkpoint.Keep
		return l.storage.Compact(l.compactTo)
	}
	return nil
}
