//go:build setup && chaos

package raftlog

import (
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/omnirelay/leadership/internal/testkit/testseed"
)

// volume is an ext4 on a loop device that keeps no order between the data of a file and anything else.
type volume struct {
	t          *testing.T
	image, dir string
}

func newVolume(t *testing.T) volume {
	v := volume{t, filepath.Join(t.TempDir(), "image"), t.TempDir()}
	v.run("mkfs.ext4", "-q", v.image, "64M")
	v.mount()
	t.Cleanup(func() { v.run("umount", v.dir) })
	return v
}

func (v volume) run(command string, args ...string) {
	v.t.Helper()
	if out, err := exec.Command(command, args...).CombinedOutput(); err != nil {
		v.t.Fatalf("%s, which needs root and loop devices: %v: %s", command, err, out)
	}
}

func (v volume) mount() { v.run("mount", "-o", "loop,data=writeback", v.image, v.dir) }

// losePower drops all that was not synced.
func (v volume) losePower() {
	const shutdown, withoutFlush = 0x8004587d, 2 // EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	root, err := os.Open(v.dir)
	if err == nil {
		err = errors.Join(unix.IoctlSetPointerInt(int(root.Fd()), shutdown, withoutFlush), root.Close())
	}
	if err != nil {
		v.t.Fatal(err)
	}
	v.run("umount", v.dir)
	v.mount()
}

// killWriter starts a writer, and kills it a random moment after it has acknowledged so many steps.
func killWriter(t *testing.T, random *rand.Rand, dir string, acks int) *child {
	c := startChild(t, dir, "")
	for range acks {
		if !c.next(t) {
			t.Fatalf("the writer ended: %s %s", c.failed, c.stderr)
		}
	}
	time.Sleep(time.Duration(random.Int64N(int64(3 * time.Millisecond)))) // the random moment itself
	if err := c.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	c.finish(t)
	return c
}

// The power fails again and again, often near a checkpoint: all that was acknowledged is there.
func TestPowerFails(t *testing.T) {
	v, random := newVolume(t), testseed.Rand(t)
	dir, end := filepath.Join(v.dir, "data"), uint64(0)
	for round := range 60 {
		acks := 1 + random.IntN(10)
		if round%2 == 0 {
			acks = 25 - int(end%25)
		}
		c := killWriter(t, random, dir, acks)
		v.losePower()
		end = c.mustHold(t, dir) + 1
	}
}

// A mark that Open has returned stays, also if the process that wrote it was killed before its sync.
func TestPowerFailsUnderAMark(t *testing.T) {
	t.Setenv(childMark, "1")
	v, random := newVolume(t), testseed.Rand(t)
	dir := filepath.Join(v.dir, "data")
	step := func() uint64 {
		l, boot := mustOpenMark(t, dir)
		if err := l.release(); err != nil { // as a process that is killed
			t.Fatal(err)
		}
		return boot.Mark.GetIndex() / 3
	}
	for round := range 30 {
		var known uint64
		if round%2 == 0 {
			known = killWriter(t, random, dir, 1+random.IntN(10)).acked
		} else {
			startChild(t, dir, "", "strace", "-f", "-qq", "-o", "/dev/null", "-e", "trace=fdatasync", "-e", "inject=fdatasync:error=EIO:when=3+").finish(t)
			known = step()
		}
		v.losePower()
		if found := step(); found < known {
			t.Fatalf("round %d: the mark of step %d after that of step %d", round, found, known)
		}
	}
}
