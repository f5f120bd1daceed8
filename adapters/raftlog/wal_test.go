package raftlog

import (
	"errors"
	"os"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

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
		s := state{&logpb.DiskState{FirstSegment: 1, LastSegment: 1}, schema}
		w := &wal{dir: t.TempDir(), headersFrom: 1}
		if err := os.WriteFile(w.path(1), data, fileMode); err != nil {
			t.Fatal(err)
		}
		before, err := w.read(s)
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
		w = &wal{dir: w.dir, headersFrom: 1}
		after, err := w.read(s)
		if err != nil || len(after) != len(before)+1 {
			t.Fatalf("%d entries after %d and one more: %v", len(after), len(before), err)
		}
		if err := w.close(); err != nil {
			t.Fatal(err)
		}
	})
}
