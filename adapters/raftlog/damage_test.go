package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// storyBatch is step i of a story that uses every part of the log. Its content
// depends on i alone, so that whoever reads the log back knows what must be there.
func storyBatch(i uint64) log.Batch {
	index, term := originIndex+i, 1+i/50
	b := log.Batch{
		HardState: hardState(term, 1, index-1),
		Entries:   []*raftpb.Entry{entry(index, term, content(i, int(i*37%900)))},
	}
	if i%25 == 0 {
		b.Checkpoint, b.CompactTo = snapshot(index-5, 1+(i-5)/50, content(i, 9000)), index-20
	}
	if i%3 == 0 {
		b.Records, b.AuditedTo = []*core.Record{record(i/3, index-1)}, index-1
	}
	return b
}

// storyTwin is what a log must hold after steps 1 to n.
func storyTwin(n uint64) *twin {
	w := new(twin)
	for i := uint64(1); i <= n; i++ {
		w.apply(storyBatch(i))
	}
	return w
}

// persist is Persist for a batch whose checkpoint was not written ahead yet.
func (l *Log) persist(b log.Batch) error {
	if b.Checkpoint != nil {
		if err := l.Prepare(b.Checkpoint); err != nil {
			return err
		}
	}
	return l.Persist(b)
}

// persistStep writes a step of the story, and its checkpoint on this thread instead of by the timer: files and
// system calls are then the same each time.
func (l *Log) persistStep(i uint64) error {
	b := storyBatch(i)
	checkpoint := b.Checkpoint
	b.Checkpoint = nil
	if err := l.Persist(b); err != nil || checkpoint == nil {
		return err
	}
	if err := l.Prepare(checkpoint); err != nil {
		return err
	}
	return l.update("persist", func() error { return l.checkpoint(checkpoint) })
}

// records returns the whole audit trail, once all that waits is written.
func (l *Log) records() ([]*core.Record, error) {
	if err := l.flush(); err != nil {
		return nil, err
	}
	return l.audit.Records(0, math.MaxInt)
}

// writeStory writes n steps and a session into a new log.
func writeStory(t *testing.T, dir string, n uint64) {
	t.Helper()
	l := mustOpen(t, dir)
	for i := uint64(1); i <= n; i++ {
		if err := l.persistStep(i); err != nil {
			t.Fatalf("persist %d: %v", i, err)
		}
	}
	if err := l.SetSession(77); err != nil {
		t.Fatal(err)
	}
	mustClose(t, l)
}

// files are those of the log in a data directory, by their names.
func files(t testing.TB, dir string) map[string][]byte {
	t.Helper()
	all := map[string][]byte{}
	entries, err := os.ReadDir(filepath.Join(dir, folderName))
	for _, e := range entries {
		if err == nil {
			all[e.Name()], err = os.ReadFile(filepath.Join(dir, folderName, e.Name()))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func mustOpen(t testing.TB, dir string) *Log {
	t.Helper()
	l, _, err := Open(options(dir))
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	return l
}

func mustClose(t testing.TB, l *Log) {
	t.Helper()
	if err := l.Close(); err != nil {
		t.Fatalf("close: %v", err)
	}
}

// mustCloseShut closes a log that has failed, which Close must tell: it may have been the timer that met the error.
func mustCloseShut(t testing.TB, l *Log) {
	t.Helper()
	if err := l.Close(); !errors.Is(err, ErrShut) {
		t.Fatalf("close: %v, want that it is shut", err)
	}
}

// damage is one way in which a file of a sound log was changed behind the program's back.
type damage struct {
	name string
	path string // in the folder of the log
	file []byte
}

// judge opens a damaged copy of the log in sound. Refused with a message that names the log, or
// exactly the content that was written and a log that goes on: nothing else. cut: the newest
// entry may be gone.
func judge(t *testing.T, sound string, d damage, steps uint64, cut bool) (refused bool) {
	t.Helper()
	dir, err := os.MkdirTemp(filepath.Dir(sound), "damaged")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := os.CopyFS(dir, os.DirFS(sound)); err != nil {
		t.Fatal(err)
	}
	overwrite(t, dir, d.path, d.file)
	l, boot, err := Open(options(dir))
	if err != nil {
		if text := err.Error(); !strings.Contains(text, filepath.Join(dir, folderName)) || !strings.HasSuffix(text, replaceRemedy) {
			t.Fatalf("%s: refused without naming the log and what to do: %v", d.name, err)
		}
		return true
	}
	want := storyTwin(steps)
	if cut && storyEnd(boot) == steps-1 {
		want.entries = want.entries[:len(want.entries)-1]
		steps--
	}
	if diff := difference(boot, want.boot()); diff != "" {
		t.Fatalf("%s: opened with other content: %s", d.name, diff)
	}
	if records, err := l.records(); err != nil || recordsDifference(records, want.records) != "" {
		t.Fatalf("%s: opened with other records: %v %s", d.name, err, recordsDifference(records, want.records))
	}
	if l.state.Session != 77 {
		t.Fatalf("%s: opened with session %d", d.name, l.state.Session)
	}
	for i := steps + 1; i <= steps+4; i++ {
		if err := l.persistStep(i); err != nil {
			t.Fatalf("%s: opened, but cannot go on: %v", d.name, err)
		}
	}
	mustClose(t, l)
	l, boot, err = Open(options(dir))
	if err != nil {
		t.Fatalf("%s: opened once, then refused: %v", d.name, err)
	}
	defer mustClose(t, l)
	if diff := difference(boot, storyTwin(steps+4).boot()); diff != "" {
		t.Fatalf("%s: went on to other content: %s", d.name, diff)
	}
	return false
}

const damageSteps = 164

func changed(file []byte, at int, by ...byte) []byte {
	out := bytes.Clone(file)
	copy(out[at:], by)
	return out
}

// TestDamageIsRefused spoils state, snapshot and audit trail as disks do. Only what lies behind the frames
// that count may change without a refusal.
func TestDamageIsRefused(t *testing.T) {
	sound := filepath.Join(memoryDir(t), "sound")
	writeStory(t, sound, damageSteps)
	all, rng := files(t, sound), rand.New(rand.NewPCG(1, 2))
	for _, name := range []string{stateName, snapshotName(146), auditName} {
		file := all[name]
		counts := len(file)
		if _, length, err := stateFrame.header(file); err == nil {
			counts = frameHeader + int(length)
		}
		try := func(what string, spoiled []byte) {
			d := damage{name + ": " + what, name, spoiled}
			if refused := judge(t, sound, d, damageSteps, false); refused == bytes.HasPrefix(spoiled, file[:counts]) {
				t.Errorf("%s: refused: %t", d.name, refused)
			}
		}
		for at := 0; at < len(file); at += 1 + at/64 {
			try(fmt.Sprintf("byte %d flipped", at), changed(file, at, file[at]^1<<rng.IntN(8)))
			try(fmt.Sprintf("cut to %d", at), file[:at])
		}
		for at := 0; at < len(file); at += sector {
			other := rng.IntN(len(file)/sector) * sector
			try(fmt.Sprintf("sector at %d zeroed", at), changed(file, at, make([]byte, sector)...))
			try(fmt.Sprintf("sector at %d garbled", at), changed(file, at, content(uint64(at), sector)...))
			try(fmt.Sprintf("sector at %d written to %d", other, at), changed(file, at, file[other:other+sector]...))
		}
		try("cut by one byte", file[:len(file)-1])
		try("longer", append(bytes.Clone(file), content(1, 5000)...))
		for other, data := range all {
			try("the content of "+other, data)
		}
	}
}

// A disk may keep what was there before. Such a file is sound in itself, and does not fit the others.
func TestAFileOfThePastIsRefused(t *testing.T) {
	past, sound := filepath.Join(memoryDir(t), "past"), filepath.Join(memoryDir(t), "sound")
	writeStory(t, past, damageSteps-80)
	writeStory(t, sound, damageSteps)
	old := files(t, past)
	for name, data := range map[string][]byte{stateName: old[stateName], auditName: old[auditName], snapshotName(146): old[snapshotName(71)]} {
		if len(data) == 0 || !judge(t, sound, damage{name, name, data}, damageSteps, false) {
			t.Errorf("%s of the past, %d bytes: not refused", name, len(data))
		}
	}
}
