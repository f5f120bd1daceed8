package raftlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
)

// TestDamageToTheWriteAheadLog: whatever is changed in a segment is noticed, but for damage to
// the newest frame, which looks like a write that was cut off.
func TestDamageToTheWriteAheadLog(t *testing.T) {
	sound := filepath.Join(memoryDir(t), "sound")
	writeStory(t, sound, damageSteps)
	segments, err := filepath.Glob(filepath.Join(sound, folderName, segmentPrefix+"*"))
	if err != nil || len(segments) < 2 {
		t.Fatalf("%d segments, %v; want two", len(segments), err)
	}
	refused, cut := 0, 0
	for _, path := range segments {
		file, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Base(path)
		try := func(what string, changed []byte) {
			if judge(t, sound, damage{name + " " + what, name, changed}, damageSteps, true) {
				refused++
			} else {
				cut++
			}
		}
		for at := 0; at < len(file); at += 7 {
			try(fmt.Sprintf("byte %d flipped", at), changed(file, at, file[at]^1<<(at%8)))
		}
		for at := 0; at < len(file); at += 256 {
			try(fmt.Sprintf("zeros from %d", at), changed(file, at, make([]byte, min(512, len(file)-at))...))
			try(fmt.Sprintf("cut to %d", at), file[:at])
		}
	}
	t.Logf("%d refused, %d without the newest entry", refused, cut)
	if cut == 0 || refused < 10*cut {
		t.Errorf("%d refused, and %d opened without the newest entry", refused, cut)
	}
}

// FuzzSegment: no content of a segment may panic, and what is opened can be written on.
func FuzzSegment(f *testing.F) {
	dir := f.TempDir()
	l, _, err := Open(options(dir))
	if err != nil {
		f.Fatal(err)
	}
	for i := uint64(1); i < 4; i++ {
		if err := l.Persist(storyBatch(i)); err != nil {
			f.Fatal(err)
		}
	}
	path := l.wal.path(1)
	if err := l.Close(); err != nil {
		f.Fatal(err)
	}
	sound, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(sound)
	f.Add(sound[:len(sound)-3])
	f.Add(append(slices.Clone(sound), make([]byte, 1000)...)) // as a process leaves it that is killed
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		w := &wal{dir: t.TempDir()}
		if err := os.WriteFile(w.path(1), data, fileMode); err != nil {
			t.Fatal(err)
		}
		before, err := w.read(1, 1)
		if err != nil {
			return
		}
		next := uint64(1)
		if n := len(before); n > 0 {
			next = before[n-1].GetIndex() + 1
		}
		if err := errors.Join(w.resume(), w.append(&log.Batch{HardState: hardState(9, 1, 1), Entries: []*raftpb.Entry{entry(next, 9, nil)}}), w.close()); err != nil {
			t.Fatal(err)
		}
		w = &wal{dir: w.dir}
		after, err := w.read(1, 1)
		if err != nil || len(after) != len(before)+1 {
			t.Fatalf("%d entries after %d and one more: %v", len(after), len(before), err)
		}
		if err := w.close(); err != nil {
			t.Fatal(err)
		}
	})
}
