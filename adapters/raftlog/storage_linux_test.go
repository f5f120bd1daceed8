package raftlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
)

// TestFileSizeLimit needs no privilege: the process may not grow a file any further.
func TestFileSizeLimit(t *testing.T) {
	dir := memoryDir(t)
	c := startChild(t, dir, fmt.Sprint(12_000))
	c.finish(t)
	c.mustBeShut(t, "file too large")
	if c.acked < 10 {
		t.Fatalf("only %d steps before the limit", c.acked)
	}
	c.mustHold(t, dir)
}

// TestKilledWriter kills the writer with SIGKILL, again and again on one log, each
// time a short random while after its n-th acknowledgement.
func TestKilledWriter(t *testing.T) {
	dir := t.TempDir()
	rng := rand.New(rand.NewPCG(5, 6))
	for round := range 20 {
		c := startChild(t, dir, "")
		for acks := 1 + rng.IntN(10); acks > 0; acks-- {
			if !c.next(t) {
				t.Fatalf("round %d: the writer ended: %s %s", round, c.failed, c.stderr)
			}
		}
		time.Sleep(time.Duration(rng.IntN(2000)) * time.Microsecond) // the random moment itself
		if err := c.cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		c.finish(t)
		c.mustHold(t, dir)
	}
}

// A reader has read the state when the node receives a snapshot, which voids the entries of a deposed registrar.
// A named pipe holds the reader at their segment meanwhile.
func TestReadAcrossAReceivedSnapshot(t *testing.T) {
	dir := memoryDir(t)
	l := mustOpen(t, dir)
	defer mustClose(t, l)
	deposed := log.Batch{HardState: hardState(2, 2, 3)}
	for i := uint64(2); i <= 12; i++ {
		deposed.Entries = append(deposed.Entries, entry(i, 2, nil))
	}
	if err := errors.Join(l.Persist(deposed), l.flush()); err != nil {
		t.Fatal(err)
	}
	segment, path := files(t, dir)[segmentName(1)][:l.wal.size], l.wal.path(1)
	if err := errors.Join(os.Remove(path), syscall.Mkfifo(path, 0o600)); err != nil {
		t.Fatal(err)
	}
	go func() {
		pipe, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err == nil {
			_, err = pipe.Write(segment)
		}
		if err := errors.Join(err, l.Persist(log.Batch{Install: snapshot(10, 3, nil), HardState: hardState(3, 0, 10)}),
			l.Persist(log.Batch{HardState: hardState(3, 0, 11), Entries: []*raftpb.Entry{entry(11, 3, nil)}}), pipe.Close()); err != nil {
			t.Error(err)
		}
	}()
	boot, audit, err := Read(options(dir))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = audit.Close() }()
	if boot.Snapshot == nil || len(boot.Entries) != 1 {
		t.Errorf("snapshot %v, and %d entries", boot.Snapshot.GetMetadata(), len(boot.Entries))
	}
}
