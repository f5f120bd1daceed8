package sim

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/log"
)

// newTestDisk returns the disk of a replica in a world that does not run.
func newTestDisk(t *testing.T) *disk {
	t.Helper()
	w := newWorld(Options{Seed: 1, Scenario: named(t, "steady")})
	return w.replicas[0].disk
}

func logEntry(index, term uint64) *raftpb.Entry {
	return &raftpb.Entry{Index: proto.Uint64(index), Term: proto.Uint64(term), Data: []byte("data")}
}

func TestDiskReplacesATail(t *testing.T) {
	d := newTestDisk(t)
	d.apply(&log.Batch{Entries: []*raftpb.Entry{logEntry(2, 1), logEntry(3, 1), logEntry(4, 1)}})
	d.apply(&log.Batch{Entries: []*raftpb.Entry{logEntry(3, 2)}})
	if len(d.entries) != 2 || d.entry(3).GetTerm() != 2 || d.entry(4) != nil {
		t.Errorf("entries: %v", d.entries)
	}
	for d.apply(&log.Batch{Checkpoint: &raftpb.Snapshot{}, CompactTo: 2}); d.snapshot == nil; {
		d.apply(&log.Batch{}) // it becomes durable with some later batch
	}
	if d.entry(2) != nil || d.entry(3) == nil {
		t.Errorf("entries after compaction: %v", d.entries)
	}
}
