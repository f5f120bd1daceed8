package raftlog

import (
	"maps"
	"math"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
)

// A trail that is longer than one step of its index is read from any place.
func TestRecordsAreReadFromAnyPlace(t *testing.T) {
	const all = 12_000
	dir := memoryDir(t)
	l := mustOpen(t, dir)
	b := log.Batch{HardState: hardState(1, 1, 2), Entries: []*raftpb.Entry{entry(2, 1, nil)}, AuditedTo: 2}
	for seq := uint64(1); seq <= all; seq++ {
		b.Records = append(b.Records, record(seq, 2))
	}
	if err := l.Persist(b); err != nil {
		t.Fatal(err)
	}
	mustClose(t, l)
	_, audit, err := Read(options(dir))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = audit.Close() }()
	if len(audit.index) < 3 {
		t.Fatalf("the index has %d places", len(audit.index))
	}
	second := audit.index[1].seq
	for _, after := range []uint64{0, second - 2, second - 1, second, all - 5, all, 1 << 63, math.MaxUint64} {
		for _, limit := range []int{-1, 0, 1, frameRecords + 1, math.MaxInt} {
			want := b.Records[min(after, all):]
			got, err := audit.Records(after, limit)
			if d := recordsDifference(got, want[:min(len(want), max(limit, 0))]); err != nil || d != "" {
				t.Errorf("after %d, limit %d: %v %s", after, limit, err, d)
			}
		}
	}
}

// While a node writes entries, records and checkpoints as fast as it can, every Read finds the log of one moment.
func TestReadBesideAWriter(t *testing.T) {
	dir := memoryDir(t)
	l := mustOpen(t, dir)
	defer mustClose(t, l)
	written := make(chan uint64, childSteps)
	go func() {
		defer close(written)
		for i := uint64(1); i <= childSteps; i++ {
			if err := l.persistStep(i); err != nil {
				t.Error(err)
				return
			}
			written <- i
		}
	}()
	for acknowledged := range written {
		if len(written) > 0 {
			continue
		}
		boot, audit, err := Read(options(dir))
		if err != nil {
			t.Errorf("after step %d: %v", acknowledged, err)
			continue
		}
		records, err := audit.Records(0, math.MaxInt)
		_ = audit.Close()
		if end := storyEnd(boot); err != nil || end < acknowledged || uint64(len(records)) != boot.AuditedTo/3 {
			t.Errorf("after step %d: it ends at %d, with %d records up to entry %d: %v", acknowledged, end, len(records), boot.AuditedTo, err)
		}
	}
}

// Read takes a directory as a killed process has left it, and leaves it so.
func TestReadChangesNothing(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 30)
	last := segmentName(26)
	overwrite(t, dir, last, append(files(t, dir)[last], "half a frame"...))
	before := files(t, dir)
	boot, audit, err := Read(options(dir))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = audit.Close() }()
	if d := difference(boot, storyTwin(30).boot()); d != "" || !maps.EqualFunc(before, files(t, dir), slices.Equal) {
		t.Errorf("it was changed, or read as another: %s", d)
	}
	if _, _, err := Read(options(t.TempDir())); !says(err, "it holds no log") {
		t.Errorf("an empty directory: %v", err)
	}
}
