package raftlog

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/audit/auditchain"
	"github.com/omnirelay/leadership/internal/audit/auditdb"
	"github.com/omnirelay/leadership/internal/legacy/format2"
	"github.com/omnirelay/leadership/internal/logframe"
)

// format2Steps is how many steps of the story release 0.2 wrote into testdata/format2.
const format2Steps = 30

func format2Files(t testing.TB) map[string][]byte { return files(t, "testdata/format2") }

// mustHoldStory checks that a log holds the story up to a step, with all of its records in audit.db.
func mustHoldStory(t *testing.T, dir string, steps uint64) *Log {
	t.Helper()
	l, boot, err := Open(options(dir))
	must(t, err)
	want := storyTwin(steps)
	reader := auditdb.OpenReader(l.folder)
	records, err := reader.Records(0, len(want.records)+1)
	must(t, err, reader.Close())
	if d := difference(boot, want.boot()) + recordsDifference(records, want.records); d != "" {
		t.Fatalf("after %d steps: %s", steps, d)
	}
	return l
}

// rollbackTrail returns the audit trail that release 0.2 would find, and fails if it would refuse the directory.
func rollbackTrail(t *testing.T, dir string) (records []*core.Record) {
	t.Helper()
	all, s := files(t, dir), &logpb.DiskState{}
	must(t, logframe.State.Decode(all[stateName], schemaFormat2, s))
	_, err := logframe.WAL.Payload(all[segmentName(s.FirstSegment)], s.FirstSegment)
	must(t, err)
	for at := s.AuditFrom; at < s.AuditEnd; {
		frame := &logpb.State{}
		must(t, logframe.Audit.Decode(all[format2.AuditName][at:], uint64(at), frame))
		records, at = append(records, frame.History...), at+int64(logframe.HeaderBytes+proto.Size(frame))
	}
	if len(auditchain.FirstRun(records)) != len(records) {
		t.Fatalf("the audit file has a gap: %v", records)
	}
	return records
}

func TestFormat2StaysUntilTheProtocolIsActive(t *testing.T) {
	// After step 50 the last segment is empty.
	for _, steps := range []uint64{50, 56} {
		dir := memoryDir(t)
		restore(t, dir, format2Files(t))
		l := mustHoldStory(t, dir, format2Steps)
		persistSteps(t, l, format2Steps+1, steps)
		must(t, l.Persist(log.Batch{Version: format3Protocol - 1}), l.Close())
		if d := recordsDifference(rollbackTrail(t, dir), storyTwin(steps).records); d != "" {
			t.Fatal(d)
		}

		l = mustHoldStory(t, dir, steps)
		must(t, l.Persist(log.Batch{Version: format3Protocol}))
		if number, _, err := logframe.State.Header(files(t, dir)[stateName]); err != nil || number <= schemaFormat2 {
			t.Fatalf("release 0.2 would accept schema %d, %v", number, err)
		}
		persistSteps(t, l, steps+1, steps+1)
		if last := l.wal.last().first; !l.wal.hasHeader(last) {
			t.Error("new frames are not counted")
		}
		mustClose(t, l)
		mustClose(t, mustHoldStory(t, dir, steps+1))
		if all := files(t, dir); all[format2.AuditName] != nil || all[stateCopyName] == nil {
			t.Error("the audit file remains, or the state has one copy")
		}
	}
}

// The process dies after the first write of the upgrade.
func TestOpenCompletesAnUpgrade(t *testing.T) {
	dir := memoryDir(t)
	restore(t, dir, format2Files(t))
	l := mustOpen(t, dir)
	must(t, l.update("test", func() error { l.state.schema, l.state.HeadersFrom = schema, l.wal.frame+1; return nil }))
	kill(t, l)
	remove(t, dir, folderName, stateCopyName)
	l = mustHoldStory(t, dir, format2Steps)
	if !l.wal.hasHeader(l.wal.last().first) {
		t.Error("new frames are not counted")
	}
	mustClose(t, l)
	mustClose(t, mustHoldStory(t, dir, format2Steps))
}

func TestAMarkIsUpgraded(t *testing.T) {
	dir := memoryDir(t)
	old := state{&logpb.DiskState{ClusterId: "mesh.test", Node: 2, Store: "postgres", Mark: markAt(1)}, schemaFormat2}
	data, err := old.encode()
	must(t, err)
	restore(t, dir, map[string][]byte{stateName: data})
	for i, want := range []struct {
		version uint32
		schema  uint64
	}{{1, schemaFormat2}, {format3Protocol, schema}, {format3Protocol, schema}} {
		l, boot := mustOpenMark(t, dir)
		must(t, l.Persist(log.Batch{Mark: markAt(uint64(i + 2)), Version: want.version}), l.Close())
		s, copies, err := readState(l.folder)
		if err != nil || !proto.Equal(boot.Mark, markAt(uint64(i+1))) || s.schema != want.schema || copies.damage != nil {
			t.Errorf("start %d: mark %v, schema %d, %v, %v", i, boot.Mark, s.schema, copies.damage, err)
		}
	}
}

// Damage to the old audit file costs the records of the damaged frames, and neither the backup nor the rollback.
func TestADamagedAuditFileIsMigrated(t *testing.T) {
	sound, want := format2Files(t), storyTwin(format2Steps).records // one record in each frame
	dir := memoryDir(t)
	for _, d := range append(damagesOf(sound[format2.AuditName], 1), damage{"deleted", 0, nil}) {
		restore(t, dir, sound)
		if overwrite(t, dir, format2.AuditName, d.data); d.data == nil {
			remove(t, dir, folderName, format2.AuditName)
		}
		intact := slices.DeleteFunc(slices.Clone(want), func(r *core.Record) bool {
			encoded, _ := proto.Marshal(&logpb.State{History: []*core.Record{r}})
			at := bytes.Index(sound[format2.AuditName], encoded) - logframe.HeaderBytes
			return !bytes.Contains(d.data, sound[format2.AuditName][at:][:logframe.HeaderBytes+len(encoded)])
		})
		_, audit, err := Read(options(dir))
		must(t, err)
		read, err := allRecords(audit)
		must(t, err, audit.Close())

		l := mustOpen(t, dir)
		persistSteps(t, l, format2Steps+1, format2Steps+3)
		mustClose(t, l)
		newest := storyBatch(format2Steps + 3).Records[0]
		if trail := rollbackTrail(t, dir); !proto.Equal(trail[len(trail)-1], newest) {
			t.Errorf("%s at %d: a rollback would find %v", d.kind, d.at, trail)
		}
		remove(t, dir, folderName, format2.AuditName)
		l = mustOpen(t, dir)
		migrated, err := l.records()
		must(t, err, l.Close())
		if diff := recordsDifference(read, intact) + recordsDifference(migrated, append(intact, newest)); diff != "" {
			t.Errorf("%s at %d: %s", d.kind, d.at, diff)
		}
	}
}

// Release 0.2 keeps no term limit. Damage after it ran is refused, and damage after this release ran is repaired.
func TestDamageInFormat2(t *testing.T) {
	dir := memoryDir(t)
	restore(t, dir, format2Files(t))
	mustClose(t, mustOpen(t, dir))
	flipNewest(t, dir, segmentName(26))
	ours := files(t, dir)

	l, boot := mustOpenDamaged(t, dir)
	if storyEnd(boot) != format2Steps-1 || l.state.isFormat2() {
		t.Errorf("%d steps in schema %d", storyEnd(boot), l.state.schema)
	}
	mustClose(t, l)

	ours[stateName] = changed(ours[stateName], sector-len(stamp), make([]byte, len(stamp))...)
	restore(t, dir, ours)
	if _, _, err := Open(options(dir)); !errors.Is(err, log.ErrNeedsOperator) {
		t.Errorf("after a rollback: %v", err)
	}
}
