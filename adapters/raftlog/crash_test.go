package raftlog

import (
	"bytes"
	"math/rand/v2"
	"os"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
)

// The power fails during a write: any subset of the frame's sectors is there, and the header does not count it.
func TestATornFrameIsTruncatedAndLogged(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	dir := memoryDir(t)
	l := mustOpen(t, dir)
	for step := uint64(1); step <= 150; step++ {
		if b := storyBatch(step); b.Checkpoint != nil || b.Records != nil {
			must(t, l.persistStep(step), l.flush())
			continue
		}
		name, start := segmentName(l.wal.last().first), l.wal.size
		before := files(t, dir)
		must(t, l.persistStep(step))
		end := l.wal.size
		mustClose(t, l)
		whole := changed(files(t, dir)[name], 0, before[name][:block]...)
		torn := append(bytes.Clone(whole), make([]byte, block)...)
		for at := start; at < end; at = (at/sector + 1) * sector {
			if rng.IntN(2) == 0 {
				clear(torn[at : (at/sector+1)*sector])
			}
		}
		before[name] = torn
		restore(t, dir, before)

		reopened, boot, logged, err := openLogging(dir)
		must(t, err)
		l = reopened
		want, lost := step, !bytes.HasPrefix(torn, whole)
		if lost {
			want--
			must(t, l.persistStep(step))
		}
		if d := difference(boot, storyTwin(want).boot()); d != "" {
			t.Fatalf("step %d, lost %t: %s", step, lost, d)
		}
		truncated := lost && len(bytes.TrimRight(torn[start:], "\x00")) > 0
		if logged.has("truncating an interrupted write") != truncated {
			t.Fatalf("step %d: truncated %t, logged %q", step, truncated, logged.text)
		}
	}
	mustClose(t, l)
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
	l, boot, err := Open(options(dir))
	if err != nil || boot.Damage != nil {
		t.Fatalf("after the restart: %v, damage %v", err, boot.Damage)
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
	l, boot, err := Open(options(dir))
	if err != nil || boot.Damage != nil {
		t.Fatalf("after the restart: %v, damage %v", err, boot.Damage)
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
		if err != nil || boot.Damage != nil {
			t.Fatal(err, boot.Damage)
		}
		if s, _, err := readState(l.folder); err != nil || s.LastSegment != l.wal.last().first {
			t.Error("the loss of the last segment would not be noticed")
		}
		if boot.HardState.GetVote() != 3 || end != nil && len(boot.Entries) != 2 {
			t.Errorf("the update ended with %v: hard state %v, entries %v", end, boot.HardState, boot.Entries)
		}
		mustClose(t, l)
	}
}
