package raftlog

import (
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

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
		{"audit record 4 lacks the log index", log.Batch{Records: []*core.Record{record(4, 10)}, HardState: hardState(1, 1, 10)}},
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
		if err := l.Persist(storyBatch(11)); !errors.Is(err, errShut) || !strings.Contains(err.Error(), c.want) {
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

// The trail is expendable: records that contradict it replace it, and the log stays open.
func TestAContradictedTrailIsReplaced(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 10)
	l := mustOpen(t, dir)
	other := record(3, 10)
	other.Hash = []byte("another")
	must(t, l.Persist(log.Batch{Install: snapshot(30, 1, nil), Records: []*core.Record{other}, AuditedTo: 30}))
	if last := l.Trail().Last(); !proto.Equal(last, other) {
		t.Errorf("the trail ends with %v", last)
	}
	mustClose(t, l)
}

// A restore writes runs of records with gaps between them, faster than they are flushed.
func TestRecordsMayHaveGaps(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 2)
	l := mustOpen(t, dir)
	defer mustClose(t, l)
	want := []*core.Record{record(4, 2), record(5, 2), record(9, 2)}
	must(t, l.Persist(log.Batch{Records: want[:2], AuditedTo: 2}), l.Persist(log.Batch{Records: want[2:], AuditedTo: 2}))
	got, err := l.records()
	if d := recordsDifference(got, want); err != nil || d != "" {
		t.Error(err, d)
	}
}

// largeRecords returns the first batch of a log, with n records of 2 kB that compress badly.
func largeRecords(n uint64) log.Batch {
	b := log.Batch{HardState: hardState(1, 1, 2), Entries: []*raftpb.Entry{entry(2, 1, nil)}, AuditedTo: 2}
	random := rand.NewChaCha8([32]byte{})
	for seq := uint64(1); seq <= n; seq++ {
		r, noise := record(seq, 2), make([]byte, 1000)
		_, _ = random.Read(noise)
		r.Reason = hex.EncodeToString(noise)
		b.Records = append(b.Records, r)
	}
	return b
}

func TestTheTrailKeepsToItsLimit(t *testing.T) {
	o := options(memoryDir(t))
	o.AuditMaxBytes = 1 << 20
	l, _, err := Open(o)
	must(t, err)
	defer mustClose(t, l)
	const all = 2000
	must(t, l.Persist(largeRecords(all)), l.flush())
	if s := l.Trail().Stats(); s.First <= 1 || s.Last != all || s.Bytes > o.AuditMaxBytes {
		t.Errorf("%+v", s)
	}
}

func TestClosedLog(t *testing.T) {
	l := mustOpen(t, memoryDir(t))
	mustClose(t, l)
	mustClose(t, l)
	for _, err := range []error{l.Prepare(snapshot(5, 1, nil)), l.Persist(storyBatch(1)), l.SetSession(1)} {
		if !errors.Is(err, errClosed) {
			t.Errorf("%v, want ErrClosed", err)
		}
	}
}

// A trail that cannot be written does not stop the log, but a program that has just filled one must learn of it.
func TestCloseTellsWhatItCouldNotWrite(t *testing.T) {
	l := mustOpen(t, memoryDir(t))
	if err := errors.Join(l.Persist(storyBatch(1)), l.Persist(storyBatch(2)), l.trail.Close(), l.Persist(storyBatch(3)), l.flush(), l.Persist(storyBatch(4))); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); !says(err, "write audit trail") {
		t.Errorf("%v, want that the audit trail was not written", err)
	}
}

// What is acknowledged while the log is being closed is there.
func TestCloseBesidePersist(t *testing.T) {
	base, rounds := memoryDir(t), 300
	if testing.Short() {
		rounds = 60
	}
	for round := range rounds {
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
		if err != nil || boot.Damage != nil || len(boot.Entries) < n {
			t.Fatalf("%d acknowledged, %d there: %v", n, len(boot.Entries), err)
		}
		mustClose(t, l)
	}
}
