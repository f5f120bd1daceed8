package raftlog

import (
	"bytes"
	"slices"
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
	index := uint64(originIndex)
	for range 4 {
		index++
		persist(index)
	}
	// beside returns the longest that an entry took while f ran, in milliseconds.
	beside := func(f func() error) (longest float64) {
		done := make(chan error, 1)
		go func() { done <- f() }()
		for len(done) == 0 {
			began := time.Now()
			index++
			persist(index)
			longest = max(longest, time.Since(began).Seconds()*1000)
		}
		if err := <-done; err != nil {
			b.Fatal(err)
		}
		return longest
	}
	longest := map[string][]float64{}
	for b.Loop() {
		snap := snapshot(index-1, 1, content(index, 12<<20))
		longest["written"] = append(longest["written"], beside(func() error { return l.Prepare(snap) }))
		longest["committed"] = append(longest["committed"], beside(func() error {
			defer l.flush()
			return l.Persist(log.Batch{Checkpoint: snap, CompactTo: snap.GetMetadata().GetIndex() - 1})
		}))
		longest["none"] = append(longest["none"], beside(func() error { time.Sleep(100 * time.Millisecond); return nil }))
	}
	for phase, all := range longest {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], "longest-ms/"+phase)
	}
}
