package raftlog

import (
	"math/rand/v2"
	"os"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
)

// Killed at any write: the newest frame is torn into sectors of which any subset is there, zeros in place of the others and behind.
func TestATornFrameCostsOneEntry(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for n := range 300 {
		dir := memoryDir(t)
		l := mustOpen(t, dir)
		steps := uint64(3 + rng.IntN(60))
		var before int64
		for i := uint64(1); i <= steps; i++ {
			before = l.wal.size
			if err := l.persistStep(i); err != nil {
				t.Fatal(err)
			}
		}
		if steps%25 == 0 {
			_ = l.Close()
			continue
		}
		path := l.wal.path(l.wal.last().first)
		data, err := os.ReadFile(path) // with zeros
		if err != nil {
			t.Fatal(err)
		}
		size := l.wal.size
		_ = l.Close()
		torn := false
		for at := before; at < size; {
			end := min((at/512+1)*512, size)
			if rng.IntN(2) == 0 {
				clear(data[at:end])
				torn = true
			}
			at = end
		}
		if err := os.WriteFile(path, data, fileMode); err != nil {
			t.Fatal(err)
		}
		l, boot, err := Open(options(dir))
		if err != nil {
			t.Fatalf("%d steps %d: %v", n, steps, err)
		}
		end := storyEnd(boot)
		if want := steps; (!torn && end != want) || (torn && end != want-1) {
			t.Fatalf("%d: steps %d torn %v: end %d", n, steps, torn, end)
		}
		next := storyBatch(end + 1)
		next.Records = nil // Close has written those of the torn step
		if err := l.persist(next); err != nil {
			t.Fatal(err)
		}
		mustClose(t, l)
		_ = os.RemoveAll(dir)
	}
}

// The disk is full: the write of a batch fails, and before the log is shut the audit trail's timer writes the state.
func TestAFailedWriteCommitsNothing(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 10)
	l := mustOpen(t, dir)
	file := l.wal.file
	ro, err := os.Open(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	l.wal.file = ro // every write fails
	b := storyBatch(11)
	b.HardState = hardState(b.HardState.GetTerm(), 1, b.Entries[len(b.Entries)-1].GetIndex())
	if err := l.wal.append(&b); err == nil { // the first half of Persist
		t.Fatal("written")
	}
	_ = l.flush()                        // by the timer of the trail, which waited
	_ = l.shut("persist", os.ErrInvalid) // the second half
	l.wal.file = file
	_ = l.Close()
	l, _, err = Open(options(dir))
	if err != nil {
		t.Fatalf("after the restart: %v", err)
	}
	mustClose(t, l)
}

// A snapshot of a later term was received. Something else is written before the hard state that came with it, and the process dies.
func TestTheTermOfASnapshotStays(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 10)
	l := mustOpen(t, dir)
	b := log.Batch{Install: snapshot(30, 9, nil), HardState: hardState(9, 0, 30)}
	if err := l.update("persist", func() error { return l.install(&b) }); err != nil { // the first half of Persist
		t.Fatal(err)
	}
	if err := l.SetSession(5); err != nil { // from another goroutine
		t.Fatal(err)
	}
	_ = l.Close() // the process dies before wal.append
	l, _, err := Open(options(dir))
	if err != nil {
		t.Fatalf("after the restart: %v", err)
	}
	mustClose(t, l)
}

// Entries and votes are written while a checkpoint is made to count, and the process dies before or after the state says so.
func TestWhatIsWrittenBesideACheckpointIsKept(t *testing.T) {
	for _, end := range []error{nil, os.ErrInvalid} {
		dir := memoryDir(t)
		l := mustOpen(t, dir)
		persist := func(b log.Batch) {
			if err := l.Persist(b); err != nil {
				t.Fatal(err)
			}
		}
		persist(log.Batch{HardState: hardState(1, 1, 2), Entries: []*raftpb.Entry{entry(2, 1, nil)}})
		if err := l.Prepare(snapshot(2, 1, nil)); err != nil {
			t.Fatal(err)
		}
		_ = l.update("test", func() error {
			persist(log.Batch{HardState: hardState(7, 3, 2)}) // into the segment that is dropped
			if err := l.checkpoint(snapshot(2, 1, nil)); err != nil {
				t.Error(err)
			}
			if end != nil { // into the segment that no state names; nor does a checkpoint wait for the file
				persist(log.Batch{Entries: []*raftpb.Entry{entry(3, 7, nil)}, Checkpoint: snapshot(2, 1, nil)})
			}
			return end
		})
		_ = l.shut("the process dies", os.ErrInvalid)
		_ = l.Close()
		l, boot, err := Open(options(dir))
		if err != nil {
			t.Fatal(err)
		}
		if s, err := readState(l.folder); err != nil || s.LastSegment != l.wal.last().first {
			t.Error("the loss of the last segment would not be noticed")
		}
		if boot.HardState.GetVote() != 3 || end != nil && len(boot.Entries) != 2 {
			t.Errorf("the update ended with %v: hard state %v, entries %v", end, boot.HardState, boot.Entries)
		}
		mustClose(t, l)
	}
}
