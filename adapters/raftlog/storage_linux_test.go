package raftlog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"
)

// TestFileSizeLimit needs no privilege: the process may not grow a file any further.
func TestFileSizeLimit(t *testing.T) {
	dir := memoryDir(t)
	c := startChild(t, dir, fmt.Sprint(30_000))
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

// An audit trail that loses its end under the running process is noticed when it is read, and at the next start.
func TestFileCutUnderTheProcess(t *testing.T) {
	dir := memoryDir(t)
	writeStory(t, dir, 40)
	l := mustOpen(t, dir)
	if err := errors.Join(os.Truncate(l.audit.file.Name(), 100), l.persistStep(41), l.persistStep(42)); err != nil {
		t.Fatal(err)
	}
	if _, err := l.records(); !says(err, "audit, at byte 0") {
		t.Errorf("%v, want an error that names the file", err)
	}
	mustClose(t, l)
	if _, _, err := Open(options(dir)); !says(err, "the log is damaged") {
		t.Errorf("opened again: %v", err)
	}
}
