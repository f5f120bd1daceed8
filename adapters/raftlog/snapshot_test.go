package raftlog

import (
	"bytes"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/log"
)

// What is written ahead counts for nothing until a batch says so, and what nothing came of
// is gone with the next checkpoint.
func TestACheckpointIsWrittenAhead(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 10)
	l, boot, err := Open(options(dir))
	if err != nil {
		t.Fatal(err)
	}
	before := boot.Snapshot
	if err := l.Prepare(snapshot(4, 1, content(4, 3*partBytes))); err != nil {
		t.Fatal(err)
	}
	mustClose(t, l)
	if l, boot, err = Open(options(dir)); err != nil || !proto.Equal(boot.Snapshot, before) {
		t.Fatalf("a checkpoint that no batch named counts: %v", err)
	}
	want := snapshot(5, 1, content(5, 2*partBytes+1))
	if err := l.Prepare(want); err != nil {
		t.Fatal(err)
	}
	if err := l.Persist(log.Batch{Checkpoint: want, CompactTo: 3}); err != nil {
		t.Fatal(err)
	}
	mustClose(t, l)
	if l, boot, err = Open(options(dir)); err != nil || !proto.Equal(boot.Snapshot, want) {
		t.Fatalf("the checkpoint is not what was written: %v", err)
	}
	mustClose(t, l)
	editBucket(t, dir, snapshotBucket, func(b *bbolt.Bucket) error {
		return b.ForEach(func(key, _ []byte) error {
			if !bytes.HasPrefix(key, position(5)) {
				t.Errorf("left behind: %s", name(key))
			}
			return nil
		})
	})
}

// A checkpoint that was written ahead, and dropped by another, is written again when it counts after all.
func TestACheckpointThatWasDroppedIsWrittenAgain(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 10)
	l := mustOpen(t, dir)
	ahead := snapshot(6, 1, content(6, partBytes))
	if err := l.Prepare(ahead); err != nil {
		t.Fatal(err)
	}
	for _, snap := range []*raftpb.Snapshot{snapshot(5, 1, content(5, partBytes)), ahead} {
		if err := l.Persist(log.Batch{Checkpoint: snap, CompactTo: 3}); err != nil {
			t.Fatal(err)
		}
		l.flush()
	}
	mustClose(t, l)
	mustClose(t, mustOpen(t, dir))
}

// Entries that are to be made durable while megabytes of a checkpoint are written wait for
// one part of it at most.
func BenchmarkPersistBesideACheckpoint(b *testing.B) {
	l, _, err := Open(options(b.TempDir()))
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	persist := func(index uint64) {
		if err := l.Persist(log.Batch{HardState: hardState(1, 1, index-1), Entries: []*raftpb.Entry{entry(index, 1, nil)}}); err != nil {
			b.Fatal(err)
		}
	}
	index, longest := uint64(originIndex), time.Duration(0)
	for range 4 {
		index++
		persist(index)
	}
	for b.Loop() {
		snap := snapshot(index-1, 1, content(index, 12<<20))
		done := make(chan error)
		go func() { done <- l.Prepare(snap) }()
		for ended := false; !ended; {
			began := time.Now()
			index++
			persist(index)
			longest = max(longest, time.Since(began))
			select {
			case err := <-done:
				ended = true
				if err != nil {
					b.Fatal(err)
				}
			default:
			}
		}
		began := time.Now()
		if err := l.Persist(log.Batch{Checkpoint: snap, CompactTo: snap.GetMetadata().GetIndex() - 1}); err != nil {
			b.Fatal(err)
		}
		longest = max(longest, time.Since(began))
	}
	b.ReportMetric(float64(longest)/1e6, "ms-longest")
}
