package raftlog

import (
	"bytes"
	"errors"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"sync"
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
	audit, err := openAudit(l.folder, l.state)
	if err != nil {
		return nil, err
	}
	defer func() { _ = audit.Close() }()
	return allRecords(audit)
}

// allRecords reads a trail across its gaps.
func allRecords(audit *Audit) (all []*core.Record, err error) {
	for after := uint64(0); ; after = all[len(all)-1].Seq {
		run, err := audit.Records(after, math.MaxInt)
		if err != nil || len(run) == 0 {
			return all, err
		}
		all = append(all, run...)
	}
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
	l, boot, err := Open(options(dir))
	if err != nil || boot.Damage != nil {
		t.Fatalf("open: %v, damage %v", err, boot.Damage)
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
	if err := l.Close(); !errors.Is(err, errShut) {
		t.Fatalf("close: %v, want that it is shut", err)
	}
}

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// persistSteps writes the steps of the story from first to last.
func persistSteps(t testing.TB, l *Log, first, last uint64) {
	t.Helper()
	for i := first; i <= last; i++ {
		must(t, l.persistStep(i))
	}
}

// kill leaves the files as a killed process does.
func kill(t testing.TB, l *Log) {
	t.Helper()
	l.mu.Lock()
	_ = l.shut("the process is killed", os.ErrClosed)
	must(t, l.wal.file.Close())
	l.wal.file = nil
	l.mu.Unlock()
	mustCloseShut(t, l)
}

// restore makes a data directory hold a log with exactly these files.
func restore(t testing.TB, dir string, all map[string][]byte) {
	t.Helper()
	must(t, os.RemoveAll(dir), os.MkdirAll(filepath.Join(dir, folderName), dirMode))
	for name, data := range all {
		overwrite(t, dir, name, data)
	}
}

// openLogging opens a log and also returns what it logs.
func openLogging(dir string) (*Log, log.Boot, *lockedBuffer, error) {
	o, logged := options(dir), &lockedBuffer{}
	o.Logger = slog.New(slog.NewTextHandler(logged, nil))
	l, boot, err := Open(o)
	return l, boot, logged, err
}

type lockedBuffer struct {
	mu   sync.Mutex
	text []byte
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text = append(b.text, p...)
	return len(p), nil
}

func (b *lockedBuffer) has(words string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return bytes.Contains(b.text, []byte(words))
}

func changed(file []byte, at int, by ...byte) []byte {
	out := bytes.Clone(file)
	copy(out[at:], by)
	return out
}
