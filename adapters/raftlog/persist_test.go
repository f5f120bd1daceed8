package raftlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// Audit records that contradict a log of ten steps, audited to 9 and with records 1 to 3. They are
// written behind, and shut the log then.
func TestContradictingRecordsAreRefused(t *testing.T) {
	for _, c := range []struct {
		want  string // part of the error
		batch log.Batch
	}{
		{"audited to 8 after 9", log.Batch{AuditedTo: 8}},
		{"audit record 5: want record 4 next", log.Batch{Records: []*core.Record{record(5, 10)}, AuditedTo: 10}},
		{"audit record 3: want record 4 next", log.Batch{Records: []*core.Record{record(3, 10)}, AuditedTo: 10}},
		{"audit record 4: it does not hold the hash of record 3", log.Batch{
			Records: []*core.Record{{Seq: 4, Revision: 10, PrevHash: []byte("x")}}, AuditedTo: 10}},
	} {
		dir := memoryDir(t)
		writeStory(t, dir, 10)
		l := mustOpen(t, dir)
		if err := l.Persist(c.batch); err != nil {
			t.Fatal(err)
		}
		if err := l.flush(); !says(err, c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
		if err := l.Persist(storyBatch(11)); !errors.Is(err, ErrShut) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("after %q: %v, want it shut and the first error told again", c.want, err)
		}
		mustCloseShut(t, l)
		l, boot, err := Open(options(dir))
		if err != nil {
			t.Fatalf("after %q: %v", c.want, err)
		}
		if d := difference(boot, storyTwin(10).boot()); d != "" {
			t.Errorf("after %q: %s", c.want, d)
		}
		mustClose(t, l)
	}
}

// The records of a received snapshot must agree with those stored before it.
func TestInstalledTrailMustAgree(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 10)
	l := mustOpen(t, dir)
	defer mustCloseShut(t, l)
	if err := l.Persist(log.Batch{Install: snapshot(30, 1, nil)}); err != nil {
		t.Fatal(err)
	}
	forged := record(3, 10)
	forged.Hash = []byte("another")
	if err := l.Persist(log.Batch{Records: []*core.Record{forged}, AuditedTo: 30}); err != nil {
		t.Fatal(err)
	}
	if err := l.flush(); !says(err, "audit record 3 differs from the one stored") {
		t.Errorf("%v", err)
	}
}

func TestClosedLog(t *testing.T) {
	l := mustOpen(t, memoryDir(t))
	mustClose(t, l)
	mustClose(t, l)
	for _, err := range []error{l.Prepare(snapshot(5, 1, nil)), l.Persist(storyBatch(1)), l.SetSession(1)} {
		if !errors.Is(err, ErrClosed) {
			t.Errorf("%v, want ErrClosed", err)
		}
	}
}

// What waits is written when the log is closed. Who has just filled one must hear if that fails.
func TestCloseTellsWhatItCouldNotWrite(t *testing.T) {
	l := mustOpen(t, memoryDir(t))
	if err := errors.Join(l.Persist(storyBatch(1)), l.Persist(storyBatch(2)), l.audit.file.Close(), l.Persist(storyBatch(3))); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); !says(err, "write audit trail") {
		t.Errorf("%v, want that the audit trail was not written", err)
	}
}

// What is acknowledged while the log is being closed is there.
func TestCloseBesidePersist(t *testing.T) {
	base := memoryDir(t)
	for round := range 300 {
		dir := filepath.Join(base, fmt.Sprint(round))
		l, begun, acked := mustOpen(t, dir), make(chan struct{}), make(chan int)
		go func() {
			n := 0
			for close(begun); l.Persist(log.Batch{HardState: hardState(1, 1, 1), Entries: []*raftpb.Entry{entry(uint64(n)+2, 1, nil)}}) == nil; {
				n++
			}
			acked <- n
		}()
		<-begun
		mustClose(t, l)
		n := <-acked
		l, boot, err := Open(options(dir))
		if err != nil || len(boot.Entries) < n {
			t.Fatalf("%d acknowledged, %d there: %v", n, len(boot.Entries), err)
		}
		mustClose(t, l)
	}
}
