package raftlog

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/storage/auditdb"
)

// What is written ahead counts for nothing until a batch says so, and what nothing came of
// is gone after a restart.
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
	defer mustClose(t, l)
	if left := slices.Sorted(maps.Keys(files(t, dir))); !slices.Equal(left, []string{auditdb.FileName, snapshotName(5), stateName, stateCopyName, segmentName(1), segmentName(11)}) {
		t.Errorf("%v are left", left)
	}
}

// A checkpoint that is written ahead while an earlier one is made to count stays, and takes its place later.
func TestACheckpointIsWrittenBesideAnother(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 10)
	l := mustOpen(t, dir)
	first, ahead := snapshot(5, 1, content(5, partBytes)), snapshot(6, 1, content(6, partBytes))
	if err := errors.Join(l.Prepare(first), l.Prepare(ahead)); err != nil {
		t.Fatal(err)
	}
	for _, snap := range []*raftpb.Snapshot{first, ahead} {
		if err := errors.Join(l.Persist(log.Batch{Checkpoint: snap, CompactTo: 3}), l.flush()); err != nil {
			t.Fatal(err)
		}
	}
	if files(t, dir)[snapshotName(5)] != nil {
		t.Error("the earlier one is left")
	}
	mustClose(t, l)
	mustClose(t, mustOpen(t, dir))
}

// A process that is killed leaves half a checkpoint. The next one takes its own at the same index.
func TestHalfACheckpointIsWrittenAgain(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 24)
	overwrite(t, dir, snapshotName(21), []byte("half"))
	l := mustOpen(t, dir)
	if err := l.persistStep(25); err != nil {
		t.Fatal(err)
	}
	mustClose(t, l)
	mustClose(t, mustOpen(t, dir))
}

// Entries are not dropped for a checkpoint that is not there.
func TestACheckpointMustBeWrittenAhead(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 10)
	l := mustOpen(t, dir)
	if err := errors.Join(l.Persist(log.Batch{Checkpoint: snapshot(10, 1, nil)}), l.flush()); !says(err, snapshotName(10)) {
		t.Errorf("%v, want that the snapshot is missing", err)
	}
	mustCloseShut(t, l)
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
			return errors.Join(l.Persist(log.Batch{Checkpoint: snap, CompactTo: snap.GetMetadata().GetIndex() - 1}), l.flush())
		}))
		longest["none"] = append(longest["none"], beside(func() error { time.Sleep(100 * time.Millisecond); return nil }))
	}
	for phase, all := range longest {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], "longest-ms/"+phase)
	}
}
