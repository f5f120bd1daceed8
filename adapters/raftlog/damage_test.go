package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/storage/auditdb"
)

// damage is the content of a file after one kind of damage at an offset.
type damage struct {
	kind string
	at   int
	data []byte // nil: the file is deleted
}

// damagesOf damages every n-th sector of a file in each way.
func damagesOf(file []byte, n int) (all []damage) {
	for at := 0; at < len(file); at += n * sector {
		size := min(sector, len(file)-at)
		bit := at + (at/sector*37+21)%size
		all = append(all,
			damage{"flipped", bit, changed(file, bit, file[bit]^1<<(at/sector%8))},
			damage{"zeroed", at, changed(file, at, make([]byte, size)...)},
			damage{"zeroed", at / block * block, changed(file, at/block*block, make([]byte, block)...)},
			damage{"garbled", at, changed(file, at, content(uint64(at), size)...)},
			damage{"cut", at, file[:at]},
			damage{"cut", bit, file[:bit]})
	}
	return slices.DeleteFunc(all, func(d damage) bool { return bytes.Equal(d.data, file) })
}

// The outcomes of opening a damaged directory. A refusal and a silent loss both fail the test.
const (
	outcomeWhole    = "nothing lost"
	outcomeAuditGap = "audit records missing"
	outcomeReported = "loss reported"
)

// damageSteps ends the story two steps after its last audit record, so that those steps are in no state.
const damageSteps = 62

// soundFiles returns the files of a log with two snapshots behind it, and the same files some steps earlier.
func soundFiles(t *testing.T, end func(testing.TB, *Log)) (sound, earlier map[string][]byte) {
	dir := memoryDir(t)
	l := mustOpen(t, dir)
	persistSteps(t, l, 1, 55)
	mustClose(t, l)
	earlier = files(t, dir)
	l = mustOpen(t, dir)
	persistSteps(t, l, 56, damageSteps-2)
	must(t, l.flush())
	persistSteps(t, l, damageSteps-1, damageSteps)
	last, size := segmentName(l.wal.last().first), int(l.wal.size)
	end(t, l)
	sound = files(t, dir)
	sound[last] = sound[last][:min(len(sound[last]), size+block)] // most of the preallocated zeros only cost time
	return sound, earlier
}

// TestDamageIsNeverSilent damages each sector of each file, after a clean stop and after a kill. With -short it takes
// every fifth sector. With -v it prints the outcomes.
func TestDamageIsNeverSilent(t *testing.T) {
	stride := 1
	if testing.Short() {
		stride = 5
	}
	dir, outcomes := filepath.Join(memoryDir(t), "data"), map[string]int{}
	for ending, end := range map[string]func(testing.TB, *Log){"closed": mustClose, "killed": kill} {
		sound, earlier := soundFiles(t, end)
		for name, file := range sound {
			all := append(damagesOf(file, stride), damage{"deleted", 0, nil})
			if old, ok := earlier[name]; ok && !bytes.Equal(old, file) {
				all = append(all, damage{"outdated", 0, old})
			}
			for _, d := range all {
				restore(t, dir, sound)
				if overwrite(t, dir, name, d.data); d.data == nil {
					remove(t, dir, folderName, name)
				}
				outcome, err := judge(dir)
				family, _, _ := strings.Cut(name, "-")
				switch {
				case err != nil:
				case outcome == outcomeReported && family != "wal" && family != "snapshot", outcome == outcomeAuditGap && name != auditdb.FileName:
					err = errors.New(outcome)
				}
				if err != nil {
					t.Fatalf("%s, %s %s at %d: %v", ending, name, d.kind, d.at, err)
				}
				outcomes[fmt.Sprintf("%-10s %-8s %s", family, d.kind, outcome)]++
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(outcomes)) {
		t.Logf("%-42s %d", key, outcomes[key])
	}
}

// judge opens a damaged log of damageSteps steps, refills it if necessary, and checks that it then works.
func judge(dir string) (outcome string, err error) {
	l, boot, logged, err := openLogging(dir)
	if err != nil {
		return "", err
	}
	defer func() { _ = l.Close() }()
	want := storyTwin(damageSteps)
	records, err := l.records()
	if err != nil {
		return "", err
	}
	for _, r := range records {
		if !proto.Equal(r, want.records[r.Seq-1]) {
			return "", fmt.Errorf("wrong record %v", r)
		}
	}
	switch {
	case boot.Damage != nil:
		outcome = outcomeReported
		if !logged.has("the raft log is damaged and was truncated") {
			return "", errors.New("the truncation was not logged")
		}
		err = errors.Join(checkSalvaged(boot, want), refill(l, boot, want))
	case len(records) < len(want.records):
		outcome, err = outcomeAuditGap, checkRaft(boot, want)
	default:
		outcome, err = outcomeWhole, checkRaft(boot, want)
	}
	if err := errors.Join(err, l.persistStep(damageSteps+1), l.Close()); err != nil {
		return "", err
	}
	again, boot, logged, err := openLogging(dir)
	if err != nil {
		return "", err
	}
	if logged.has("copy of the state") {
		err = errors.New("the state was not repaired at the first start")
	}
	return outcome, errors.Join(err, checkRaft(boot, storyTwin(damageSteps+1)), again.Close())
}

// checkRaft compares everything but the audit trail.
func checkRaft(boot log.Boot, want *twin) error {
	boot.LastRecord = want.boot().LastRecord
	if d := difference(boot, want.boot()); d != "" {
		return errors.New(d)
	}
	return nil
}

// checkSalvaged checks that a damaged log holds only what was written, and bounds the term.
func checkSalvaged(boot log.Boot, want *twin) error {
	switch base := max(boot.Snapshot.GetMetadata().GetIndex(), originIndex); {
	case boot.Damage.MaxTerm < want.hard.GetTerm() || boot.Damage.Reason == "":
		return fmt.Errorf("damage %+v in term %d", boot.Damage, want.hard.GetTerm())
	case boot.Snapshot != nil && !proto.Equal(boot.Snapshot, want.snap), boot.Snapshot == nil && len(boot.Entries) > 0:
		return fmt.Errorf("snapshot %v with %d entries", boot.Snapshot.GetMetadata(), len(boot.Entries))
	case max(boot.HardState.GetCommit(), boot.AuditedTo) > base:
		return fmt.Errorf("hard state %v and audited to %d, with a snapshot at %d", boot.HardState, boot.AuditedTo, base)
	case !slices.EqualFunc(boot.Entries, want.entries[:len(boot.Entries)], func(a, b *raftpb.Entry) bool { return proto.Equal(a, b) }):
		return errors.New("the entries are not a prefix of those written")
	}
	return nil
}

// refill writes what a damaged log lacks, as the registrar would send it.
func refill(l *Log, boot log.Boot, want *twin) error {
	b := log.Batch{HardState: want.hard, Entries: want.entries[len(boot.Entries):], Repaired: true}
	if boot.Snapshot == nil {
		b.Install = want.snap
	}
	return errors.Join(l.Persist(b), l.Persist(log.Batch{Records: want.records, AuditedTo: want.auditedTo}))
}

func mustOpenDamaged(t *testing.T, dir string) (*Log, log.Boot) {
	t.Helper()
	l, boot, err := Open(options(dir))
	if err != nil || boot.Damage == nil {
		t.Fatalf("want damage, got %v, %v", boot.Damage, err)
	}
	return l, boot
}

// flipNewest flips a bit in the last frame of a segment.
func flipNewest(t *testing.T, dir, name string) {
	t.Helper()
	flip(t, dir, name, len(bytes.TrimRight(files(t, dir)[name], "\x00"))-1)
}

func TestDamageIsReportedUntilTheLogIsRefilled(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 30)
	flipNewest(t, dir, segmentName(26))
	damaged := files(t, dir)

	read, audit, err := Read(options(dir))
	must(t, err, audit.Close())
	if read.Damage == nil || storyEnd(read) != 29 || !maps.EqualFunc(damaged, files(t, dir), bytes.Equal) {
		t.Fatalf("Read returned damage %v and %d steps, or changed the files", read.Damage, storyEnd(read))
	}

	l, first := mustOpenDamaged(t, dir)
	must(t, l.Persist(log.Batch{HardState: hardState(first.Damage.MaxTerm+1, 0, 21)}))
	kill(t, l)
	if kept, err := os.ReadFile(filepath.Join(dir, damagedName, segmentName(26))); err != nil || !bytes.Equal(kept, damaged[segmentName(26)]) {
		t.Errorf("the damaged segment was not kept: %v", err)
	}
	l, second := mustOpenDamaged(t, dir)
	if *second.Damage != *first.Damage || storyEnd(second) != 29 {
		t.Errorf("after a restart: %+v and %d steps, want %+v", second.Damage, storyEnd(second), first.Damage)
	}
	must(t, l.Persist(log.Batch{HardState: hardState(first.Damage.MaxTerm+1, 0, 31), Entries: storyBatch(30).Entries, Repaired: true}))
	kill(t, l)
	mustClose(t, mustOpen(t, dir))
}

// The lost frame may hold a vote in any term, so the state must have allowed that term first.
func TestTheTermOfALostVoteIsBounded(t *testing.T) {
	for _, term := range []uint64{2, termMargin + 1, termMargin + 2, 5000} {
		dir := memoryDir(t)
		writeStory(t, dir, 3)
		l := mustOpen(t, dir)
		must(t, l.Persist(log.Batch{HardState: hardState(term, 3, 3)}))
		kill(t, l)
		flipNewest(t, dir, segmentName(1))
		l, boot := mustOpenDamaged(t, dir)
		if boot.Damage.MaxTerm < term {
			t.Errorf("a vote in term %d is lost, and the bound is %d", term, boot.Damage.MaxTerm)
		}
		mustClose(t, l)
	}
}

// After a power failure the header may not count the newest frame. A flipped bit in it is damage all the same.
func TestAFlippedBitIsNotAnInterruptedWrite(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 3)
	before := files(t, dir)
	l := mustOpen(t, dir)
	persistSteps(t, l, 4, 4)
	mustClose(t, l)
	name := segmentName(1)
	before[name] = changed(files(t, dir)[name], 0, before[name][:block]...)
	restore(t, dir, before)
	flipNewest(t, dir, name)
	l, _ = mustOpenDamaged(t, dir)
	mustClose(t, l)
}

// The lost frame had replaced the entries of a deposed registrar. They must not reappear after the snapshot.
func TestReplacedEntriesDoNotFollowTheSnapshot(t *testing.T) {
	dir := memoryDir(t)
	l := mustOpen(t, dir)
	for _, term := range []uint64{2, 3} {
		must(t, l.Persist(log.Batch{HardState: hardState(term, 1, 1), Entries: []*raftpb.Entry{entry(2, term, nil), entry(3, term, nil)}}))
	}
	must(t, l.persist(log.Batch{HardState: hardState(3, 1, 3), Checkpoint: snapshot(2, 3, nil)}))
	mustClose(t, l)
	flipNewest(t, dir, segmentName(1))
	l, boot := mustOpenDamaged(t, dir)
	defer mustClose(t, l)
	if len(boot.Entries) > 0 {
		t.Errorf("%v follow a snapshot of term 3", boot.Entries)
	}
}

// A log whose only frame is lost looks empty, but another node must not take it over.
func TestADamagedLogKeepsItsOwner(t *testing.T) {
	dir := memoryDir(t)
	l := mustOpen(t, dir)
	persistSteps(t, l, 1, 1)
	kill(t, l)
	flipNewest(t, dir, segmentName(1))
	o := options(dir)
	o.NodeID++
	if _, _, err := Open(o); !says(err, "it belongs to node 2") {
		t.Error(err)
	}
	l, _ = mustOpenDamaged(t, dir)
	mustClose(t, l)
}
