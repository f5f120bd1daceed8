package raftlog

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/storage/format2"
)

// Persist writes hard states and entries into the write-ahead log, or a mark into the state, with one sync.
// A received snapshot is written before them; audit records and checkpoints follow later. Its first error
// shuts the log. An error of audit.db is the exception: only [Log.Close] returns it.
func (l *Log) Persist(b log.Batch) error {
	if err := l.failed(); err != nil {
		return err
	}
	switch {
	case b.Verdict != nil:
		return l.persistVerdict(*b.Verdict)
	case l.wal == nil:
		return l.update("persist", func() error { return l.state.keepMark(b) })
	}
	return l.persistRaft(&b)
}

func (l *Log) persistRaft(b *log.Batch) error {
	if b.Mark != nil {
		return l.shut("persist", errNoMark)
	}
	if term := b.HardState.GetTerm(); term > l.termLimit.Load() {
		if err := l.update("raise the term limit", func() error { l.state.allowTerm(term); return nil }); err != nil {
			return err
		}
	}
	if b.Install != nil {
		if err := l.update("persist", func() error { return l.install(b) }); err != nil {
			return err
		}
	}
	if err := l.wal.append(b); err != nil {
		return l.shut("persist", err)
	}
	full := b.Install == nil && l.backlog.add(b, func() { _ = l.flush() }) // the next call returns its error
	switch {
	case b.Repaired:
		return l.update("record the repair", func() error { l.state.Damage, l.state.DamageTerm = "", 0; return nil })
	case full:
		return l.flush()
	}
	return nil
}

// flush writes what waits.
func (l *Log) flush() error {
	return l.update("write audit trail and checkpoint", func() error { return nil })
}

// update writes what waits, lets change change the state, and makes that durable; or it shuts the log. What
// a file holds after a failed sync is unknown, and a later sync may succeed without it: so nothing is written
// any more after the first error.
func (l *Log) update(doing string, change func() error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.failed(); err != nil {
		return err
	}
	before := l.state.Snapshot
	err := l.writeBacklog()
	if err == nil {
		err = change()
	}
	if err == nil {
		err = l.writeState()
	}
	if err != nil {
		return l.shut(doing, err)
	}
	if l.state.Snapshot != before {
		_ = os.Rename(filepath.Join(l.folder, snapshotName(before)), filepath.Join(l.folder, spareName)) // if there was one
		// A later snapshot may be written ahead at this moment. What cannot be removed now goes with that one.
		_ = l.tidy(l.state.Snapshot)
	}
	return nil
}

// writeState makes the state durable.
func (l *Log) writeState() error {
	s := l.state
	if l.wal != nil {
		_, s.NextFrame = l.wal.position()
		s.allowTerm(s.GetTerm())
	}
	if err := l.shed.retry(func() error { return l.files.write(s) }); err != nil {
		return err
	}
	l.termLimit.Store(s.TermLimit)
	return nil
}

// takeHardState copies the newest hard state of the write-ahead log into the state.
func (l *Log) takeHardState() {
	hard, _ := l.wal.position()
	l.state.setHardState(hard)
}

func (l *Log) writeBacklog() error {
	if l.wal == nil {
		return nil
	}
	waiting := l.backlog.take()
	l.takeHardState()
	if err := l.addRecords(waiting.records, waiting.to); err != nil || waiting.checkpoint == nil {
		return err
	}
	return l.checkpoint(waiting.checkpoint)
}

// install replaces snapshot and entries. The audit trail stays.
func (l *Log) install(b *log.Batch) error {
	s, index := l.state, b.Install.GetMetadata().GetIndex()
	s.setHardState(b.HardState)
	s.Installed, s.Commit = index, index // what is committed behind it comes with its entries
	if err := l.addRecords(b.Records, b.AuditedTo); err != nil {
		return err
	}
	if err := l.writeSnapshot(b.Install); err != nil {
		return err
	}
	return l.setSnapshot(index, math.MaxUint64)
}

// checkpoint has a snapshot count that Prepare has written.
func (l *Log) checkpoint(snap *raftpb.Snapshot) error {
	index := snap.GetMetadata().GetIndex()
	if _, err := os.Stat(filepath.Join(l.folder, snapshotName(index))); err != nil {
		return err // or the entries that it stands for would be lost
	}
	err := l.setSnapshot(index, index)
	l.takeHardState() // a vote may have gone into a dropped segment meanwhile
	return err
}

// setSnapshot begins a new segment of the write-ahead log, and drops those whose entries all lie up to dropTo.
func (l *Log) setSnapshot(index, dropTo uint64) (err error) {
	s := l.state
	if index <= s.Snapshot {
		return fmt.Errorf("a snapshot at %d after one at %d", index, s.Snapshot)
	}
	s.Snapshot = index
	s.FirstSegment, s.LastSegment, err = l.wal.next(dropTo)
	return err
}

// tidy removes the segments, and the snapshots below an index, that the durable state does not name. It also
// removes the audit file of format 2 once nothing needs it.
func (l *Log) tidy(below uint64) error {
	files, err := os.ReadDir(l.folder)
	for _, f := range files {
		name := f.Name()
		if name >= segmentPrefix && name < segmentName(l.state.FirstSegment) ||
			name >= snapshotPrefix && name < snapshotName(below) && name != snapshotName(l.state.Snapshot) ||
			name == format2.AuditName && !l.state.needsAuditFile() {
			err = errors.Join(err, os.Remove(filepath.Join(l.folder, name)))
		}
	}
	return err
}
