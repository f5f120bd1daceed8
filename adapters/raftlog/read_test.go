package raftlog

import (
	"maps"
	"math"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/storage/auditdb"
	"github.com/omnirelay/leadership/internal/storage/format2"
	"github.com/omnirelay/leadership/internal/storage/logframe"
)

// A trail is read from any place, from audit.db and from the audit file of format 2.
func TestRecordsAreReadFromAnyPlace(t *testing.T) {
	const all = 7_000
	dir := memoryDir(t)
	want := storyTwin(format2Steps).records
	stored := len(want)
	for seq := uint64(stored + 1); seq <= all; seq++ {
		want = append(want, record(seq, 31))
	}
	const frameRecords = 256
	restore(t, dir, format2With(t, schemaFormat2, func(s *logpb.DiskState, old map[string][]byte) {
		for some := range slices.Chunk(want[stored:], frameRecords) {
			frame, err := logframe.Audit.Encode(uint64(s.AuditEnd), &logpb.State{History: some})
			must(t, err)
			old[format2.AuditName] = append(old[format2.AuditName][:s.AuditEnd], frame...)
			s.AuditEnd += int64(len(frame))
		}
	}))
	for _, missing := range []string{auditdb.FileName, format2.AuditName} {
		if missing == format2.AuditName {
			mustClose(t, mustOpen(t, dir))
		}
		boot, audit, err := Read(options(dir))
		if err != nil || boot.LastRecord.GetSeq() != all || files(t, dir)[missing] != nil {
			t.Fatalf("without %s: last record %v, %v", missing, boot.LastRecord, err)
		}
		second := uint64(auditPage)
		if audit.file != nil {
			second = audit.file.Index[1].Seq
		}
		for _, after := range []uint64{0, second - 2, second - 1, second, all - 5, all, 1 << 63, math.MaxUint64} {
			for _, limit := range []int{-1, 0, 1, frameRecords + 1, math.MaxInt} {
				want := want[min(after, all):]
				got, err := audit.Records(after, limit)
				if d := recordsDifference(got, want[:min(len(want), max(limit, 0))]); err != nil || d != "" {
					t.Errorf("without %s, after %d, limit %d: %v %s", missing, after, limit, err, d)
				}
			}
		}
		must(t, audit.Close())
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
		if err != nil || boot.Damage != nil {
			t.Errorf("after step %d: %v, damage %v", acknowledged, err, boot.Damage)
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
