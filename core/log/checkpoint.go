package log

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// MaxReplayRecords is about how many audit records the entries after a snapshot may produce before the next
// snapshot is due. One small entry can change thousands of scopes, so the number and size of the entries do not
// bound how long a restart takes to replay them.
const MaxReplayRecords = 1 << 16

// Checkpoint is a snapshot that a replica wants taken of its own state. Encoding and storing
// one takes long, so it is done outside the loop: Take may run on another goroutine while the
// replica keeps running, and its result is the replica's next input.
type Checkpoint struct {
	State *logpb.State
	Meta  *raftpb.SnapshotMetadata
	Keep  uint64 // how many of the entries before it stay in the log
}

// CheckpointTaken says what became of a Checkpoint.
type CheckpointTaken struct {
	Checkpoint *Checkpoint
	Snapshot   *raftpb.Snapshot
	Err        error
}

// Take encodes the snapshot and writes it to disk by Disk.Prepare.
func (c *Checkpoint) Take(log Disk) Input {
	taken := &CheckpointTaken{Checkpoint: c}
	data, err := registry.EncodeSnapshot(c.State)
	if err == nil {
		taken.Snapshot = &raftpb.Snapshot{Data: data, Metadata: c.Meta}
		err = log.Prepare(taken.Snapshot)
	}
	taken.Err = err
	return Input{Taken: taken}
}
