package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/internal/storage/logframe"
	"github.com/omnirelay/leadership/internal/system/disk"
)

const (
	snapshotPrefix = "snapshot-"
	// spareName is the snapshot before the one that counts, which the next overwrites. To free megabytes and
	// allocate them again would hold up the syncs of entries.
	spareName = "spare"
	// partBytes of a snapshot are made durable at a time, some milliseconds of a disk: entries that are to be
	// made durable meanwhile wait for one part and not for megabytes.
	partBytes = 256 << 10
)

func snapshotName(index uint64) string { return fmt.Sprintf("%s%016x", snapshotPrefix, index) }

// Prepare writes a checkpoint ahead. It counts once Persist is told of it.
func (l *Log) Prepare(snap *raftpb.Snapshot) error {
	if err := l.failed(); err != nil {
		return err
	}
	if err := l.writeSnapshot(snap); err != nil {
		return l.shut("write a checkpoint", err)
	}
	return nil
}

func (l *Log) writeSnapshot(snap *raftpb.Snapshot) error {
	index := snap.GetMetadata().GetIndex()
	frame, err := logframe.Snapshot.Encode(index, snap)
	if err != nil {
		return err
	}
	path := filepath.Join(l.folder, snapshotName(index))
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err // it was written whole, by this process: Open has removed all others
	}
	_ = os.Rename(filepath.Join(l.folder, spareName), path) // if there is one
	return l.shed.retry(func() error { return writeInParts(path, frame) })
}

// writeInParts makes frame the durable content of the file at path.
func writeInParts(path string, frame []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, fileMode)
	if err != nil {
		return err
	}
	defer file.Close() // all was synced
	if err := file.Truncate(int64(len(frame))); err != nil {
		return err
	}
	for part := range slices.Chunk(frame, partBytes) {
		if _, err := file.Write(part); err != nil {
			return err
		}
		if err := fileutil.Fdatasync(file); err != nil {
			return err
		}
	}
	return disk.SyncFolder(filepath.Dir(path))
}

// readSnapshot reads the one at an index; 0: there is none.
func readSnapshot(folder string, index uint64) (*raftpb.Snapshot, error) {
	if index == 0 {
		return nil, nil
	}
	data, err := os.ReadFile(filepath.Join(folder, snapshotName(index)))
	if err != nil {
		return nil, err
	}
	snap := &raftpb.Snapshot{}
	return snap, within(snapshotName(index), logframe.Snapshot.Decode(data, index, snap))
}
