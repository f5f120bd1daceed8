package raftlog

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
)

const (
	// damagedName is the directory, beside the log, that keeps the files that the last repair replaced.
	damagedName = "damaged"
	// maxDamageText is how much of the description of a damage fits into the state.
	maxDamageText = 120
)

// salvage cuts a damaged log back to a state that it had earlier, in memory only, and records the damage in the state.
// The argument holds all readable entries, including those that the snapshot covers.
func (f *found) salvage(readable []*raftpb.Entry) {
	s, b := f.state, &f.boot
	if b.Snapshot == nil {
		s.Snapshot = 0
	}
	base := max(s.Snapshot, originIndex)
	// A lost frame may have replaced readable entries. They must not follow a snapshot of their replacements.
	replaced := slices.ContainsFunc(readable, func(e *raftpb.Entry) bool {
		return e.GetIndex() == s.Snapshot && e.GetTerm() != b.Snapshot.GetMetadata().GetTerm()
	})
	if replaced || len(b.Entries) > 0 && b.Entries[0].GetIndex() != base+1 {
		b.Entries = nil
	}
	// For the same reason, the stored commit index does not prove that a readable entry was committed.
	s.Commit, s.AuditedTo = max(min(s.Commit, base), s.Snapshot), min(s.AuditedTo, s.Snapshot)
	s.Damage, s.DamageTerm = describeDamage(f.damage), max(s.TermLimit, s.GetTerm())
}

// describeDamage returns a text that fits into the state.
func describeDamage(err error) string {
	text := err.Error()
	if missing, ok := errors.AsType[*fs.PathError](err); ok {
		text = filepath.Base(missing.Path) + ": the file is missing"
	}
	return strings.ToValidUTF8(text[:min(len(text), maxDamageText)], "")
}

// replaceWAL writes the salvaged entries into a new segment and names it in the state, which the caller writes. No
// existing file changes before that write, so after a crash the next start finds the same damage.
func (l *Log) replaceWAL(f *found) error {
	w, s := l.wal, l.state
	newest, err := w.newestSegment()
	if err != nil {
		return err
	}
	first := max(newest, w.frame, s.NextFrame) + 2 // leaves a gap, so it never continues an old segment
	w.segments, w.newest, w.frame, w.headersFrom = nil, nil, first, first
	s.FirstSegment, s.HeadersFrom = first, first
	l.state.schema = schema // the new segment has a header
	var frame []byte
	if w.hard != nil {
		if frame, err = encodeWALFrame(first, w.hard, f.boot.Entries); err != nil {
			return err
		}
	}
	err = w.createSegment(frame)
	w.last().add(f.boot.Entries...)
	return err
}

// keepDamagedFiles logs a repair and moves the files that it replaced out of the log. The node does not need them,
// so tidy removes any that cannot be moved.
func (l *Log) keepDamagedFiles(f *found) {
	kept := filepath.Join(filepath.Dir(l.folder), damagedName)
	files, err := os.ReadDir(l.folder)
	err = errors.Join(err, os.RemoveAll(kept), os.Mkdir(kept, dirMode))
	for _, file := range files {
		name := file.Name()
		if strings.HasPrefix(name, segmentPrefix) && name != segmentName(l.state.FirstSegment) ||
			name == snapshotName(f.stored.Snapshot) && f.boot.Snapshot == nil {
			err = errors.Join(err, os.Rename(filepath.Join(l.folder, name), filepath.Join(kept, name)))
		}
	}
	l.logger.Error("the raft log is damaged and was truncated; acknowledged entries or votes may be lost on this node",
		"path", l.folder, "damage", l.state.Damage, "snapshot_index", l.state.Snapshot, "entries_kept", len(f.boot.Entries), "old_files", kept)
	if err != nil {
		l.logger.Warn("cannot keep the damaged files", "error", err)
	}
}
