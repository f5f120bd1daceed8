//go:build setup

package raftlog

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
)

// How often Open calls fdatasync on a log that is there.
const (
	syncsOfOpen     = 2
	syncsOfMarkOpen = 1
)

// TestSyncFails lets every sync from the n-th on fail: those of the write-ahead log, one for each step, and
// after step 25 those of a snapshot, the audit trail and the state. The failed step may be there after a restart
// although it was never acknowledged: what stands in a file after a failed sync proves nothing, hence the latch.
func TestSyncFails(t *testing.T) {
	for n, acked := range map[uint64]uint64{1: 0, 2: 1, 3: 2, 25: 24, 26: 24, 27: 24, 28: 24, 29: 24, 30: 24, 31: 25, 32: 26, 100: 84} {
		dir := memoryDir(t)
		mustClose(t, mustOpen(t, dir))
		c := startFailing(t, dir, "fdatasync", syncsOfOpen+n)
		c.finish(t)
		c.mustBeShut(t, "input/output error")
		if c.acked != acked {
			t.Errorf("sync %d fails: %d steps acknowledged, want %d", n, c.acked, acked)
		}
		c.mustHold(t, dir)
	}
}

// fsync is for folders, and for a segment that ends: three times in Open, four times for a checkpoint.
func TestSyncFailsAtACheckpoint(t *testing.T) {
	for n := uint64(4); n <= 7; n++ {
		dir := memoryDir(t)
		mustClose(t, mustOpen(t, dir))
		c := startFailing(t, dir, "fsync", n)
		c.finish(t)
		c.mustBeShut(t, "input/output error")
		if c.acked != 24 {
			t.Errorf("sync %d fails: %d steps acknowledged", n, c.acked)
		}
		c.mustHold(t, dir)
	}
}

// startFailing starts a writer whose n-th and later calls fail.
func startFailing(t *testing.T, dir, call string, n uint64) *child {
	t.Helper()
	return startChild(t, dir, "", "strace", "-f", "-qq", "-o", "/dev/null", "-e", "trace="+call,
		"-e", fmt.Sprintf("inject=%s:error=EIO:when=%d+", call, n))
}

// A creation whose sync fails leaves a directory that is still new, or a log that is empty.
func TestSyncFailsAtCreation(t *testing.T) {
	for n := uint64(1); n <= 10; n++ {
		dir := memoryDir(t)
		c := startFailing(t, dir, "fsync", n)
		c.finish(t)
		if !strings.Contains(c.failed, "input/output error") || c.acked != 0 {
			t.Fatalf("sync %d: acknowledged %d, failed %q", n, c.acked, c.failed)
		}
		c.mustHold(t, dir)
	}
}

// smallFileSystem mounts a file system of the given size for one test.
func smallFileSystem(t *testing.T, size string) string {
	dir := t.TempDir()
	if err := syscall.Mount("raftlog", dir, "tmpfs", 0, "size="+size); err != nil {
		t.Fatalf("mount, which needs root: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Errorf("unmount: %v", err)
		}
	})
	return dir
}

// Another program fills the disk. Audit records are dropped to make room for entries and for a snapshot.
func TestAFullDiskCostsAuditRecordsFirst(t *testing.T) {
	const size = 2 << 20
	for name, b := range map[string]log.Batch{
		"entry":    {Entries: []*raftpb.Entry{entry(3, 1, content(3, size))}},
		"snapshot": {Checkpoint: snapshot(2, 1, content(2, size))},
	} {
		t.Run(name, func(t *testing.T) {
			dir := smallFileSystem(t, "64m")
			l := mustOpen(t, filepath.Join(dir, "data"))
			defer mustClose(t, l)
			must(t, l.Persist(largeRecords(4000)), l.flush())
			if err := os.WriteFile(filepath.Join(dir, "filler"), make([]byte, 64<<20), fileMode); !noRoom(err) {
				t.Fatalf("the disk is not full: %v", err)
			}
			must(t, l.persist(b), l.flush())
			if s := l.Trail().Stats(); s.DroppedForSpace == 0 {
				t.Errorf("no record was dropped: %+v", s)
			}
		})
	}
}

// TestFullFileSystem fills a small file system, then gives it room.
func TestFullFileSystem(t *testing.T) {
	dir := smallFileSystem(t, "64k")
	data := dir + "/data"
	c := startChild(t, data, "")
	c.finish(t)
	c.mustBeShut(t, "no space left on device (free disk space, then restart the node; acknowledged writes are kept)")
	if c.acked < 10 {
		t.Fatalf("only %d steps before the file system was full", c.acked)
	}
	again := startChild(t, data, "")
	again.finish(t)
	if again.failed == "" {
		t.Fatal("still full, yet it went on")
	}
	if err := syscall.Mount("raftlog", dir, "tmpfs", syscall.MS_REMOUNT, "size=16m"); err != nil {
		t.Fatal(err)
	}
	c.acked = max(c.acked, again.acked)
	c.mustHold(t, data)
}

// Every sync from the n-th on fails: the log is shut, and what was acknowledged is there.
func TestMarkSyncFails(t *testing.T) {
	t.Setenv(childMark, "1")
	for _, n := range []uint64{1, 2, 5, 6} {
		dir := memoryDir(t)
		l, _ := mustOpenMark(t, dir)
		mustClose(t, l)
		c := startFailing(t, dir, "fdatasync", syncsOfMarkOpen+n)
		c.finish(t)
		if !strings.Contains(c.failed, "input/output error") || c.acked != n-1 {
			t.Fatalf("sync %d: %d acknowledged, failed with %q", n, c.acked, c.failed)
		}
		l, boot := mustOpenMark(t, dir)
		if end := boot.Mark.GetIndex() / 3; end != n { // written, and not synced
			t.Errorf("sync %d: the mark is of step %d, want %d", n, end, n)
		}
		mustClose(t, l)
	}
}
