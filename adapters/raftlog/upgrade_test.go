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
	"github.com/omnirelay/leadership/internal/storage/auditdb"
	"github.com/omnirelay/leadership/internal/storage/format2"
	"github.com/omnirelay/leadership/internal/storage/logframe"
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

// format2With returns the files of testdata/format2 with a changed state, in the given schema.
func format2With(t *testing.T, schema uint64, edit func(*logpb.DiskState, map[string][]byte)) map[string][]byte {
	t.Helper()
	all, s := format2Files(t), state{&logpb.DiskState{}, schema}
	err := logframe.State.Decode(all[stateName], schemaFormat2, s.DiskState)
	must(t, err)
	edit(s.DiskState, all)
	all[stateName], err = s.encode()
	must(t, err)
	return all
}

func TestFormat2IsConvertedAtTheFirstStart(t *testing.T) {
	dir := memoryDir(t)
	restore(t, dir, format2Files(t))
	l := mustHoldStory(t, dir, format2Steps)
	all := files(t, dir)
	if number, _, err := logframe.State.Header(all[stateName]); err != nil || number <= schemaFormat2 {
		t.Fatalf("release 0.2 would accept schema %d, %v", number, err)
	}
	if all[format2.AuditName] != nil || all[stateCopyName] == nil {
		t.Error("the audit file remains, or the state has one copy")
	}
	if !l.wal.hasHeader(l.wal.last().first) {
		t.Error("new frames are not counted")
	}
	persistSteps(t, l, format2Steps+1, 56)
	mustClose(t, l)
	mustClose(t, mustHoldStory(t, dir, 56))
}

// The node was started to join a cluster, and has never heard of it.
func TestAnEmptyLogInFormat2StaysEmpty(t *testing.T) {
	dir, o := memoryDir(t), options("")
	data, err := state{&logpb.DiskState{ClusterId: o.ClusterID, Node: uint64(o.NodeID), Store: storeRaft, FirstSegment: 1, LastSegment: 1}, schemaFormat2}.encode()
	must(t, err)
	restore(t, dir, map[string][]byte{stateName: data, segmentName(1): {}})
	for range 2 {
		l, boot, err := Open(options(dir))
		if err != nil || boot.HardState != nil || boot.Damage != nil {
			t.Fatalf("%+v, %v", boot, err)
		}
		mustClose(t, l)
	}
	l := mustOpen(t, dir)
	persistSteps(t, l, 1, 3)
	mustClose(t, l)
	l = mustHoldStory(t, dir, 3)
	if !l.wal.hasHeader(l.wal.last().first) {
		t.Error("new frames are not counted")
	}
	mustClose(t, l)
}

// The process dies after the first write of the conversion.
func TestOpenCompletesAnUpgrade(t *testing.T) {
	dir := memoryDir(t)
	restore(t, dir, format2Files(t))
	f, err := readFolder(options(dir))
	must(t, err)
	restore(t, dir, format2With(t, schema, func(s *logpb.DiskState, _ map[string][]byte) { s.HeadersFrom = f.wal.frame + 1 }))
	l := mustHoldStory(t, dir, format2Steps)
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
	for range 2 {
		l, boot := mustOpenMark(t, dir)
		mustClose(t, l)
		s, copies, err := readState(l.folder)
		if err != nil || !proto.Equal(boot.Mark, markAt(1)) || s.schema != schema || copies.damage != nil {
			t.Errorf("mark %v, schema %d, %v, %v", boot.Mark, s.schema, copies.damage, err)
		}
	}
}

// Damage to the old audit file costs only the records of the damaged frames.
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
		l = mustOpen(t, dir)
		migrated, err := l.records()
		must(t, err, l.Close())
		if diff := recordsDifference(read, intact) + recordsDifference(migrated, append(intact, newest)); diff != "" {
			t.Errorf("%s at %d: %s", d.kind, d.at, diff)
		}
	}
}

// Release 0.2 keeps no term limit. Damage after it ran is refused, and damage after a later release ran is repaired.
func TestDamageInFormat2(t *testing.T) {
	dir := memoryDir(t)
	restore(t, dir, format2With(t, schemaFormat2, func(s *logpb.DiskState, _ map[string][]byte) { s.TermLimit = 2 * termMargin }))
	flip(t, dir, segmentName(1), 100)
	if _, _, err := Open(options(dir)); !errors.Is(err, log.ErrNeedsOperator) {
		t.Errorf("after release 0.2: %v", err)
	}

	overwrite(t, dir, stateName, changed(files(t, dir)[stateName], sector-len(stamp), []byte(stamp)...))
	l, boot := mustOpenDamaged(t, dir)
	if boot.Damage.MaxTerm != 2*termMargin || l.state.isFormat2() {
		t.Errorf("%+v in schema %d", boot.Damage, l.state.schema)
	}
	mustClose(t, l)
}
