//go:build compat && linux

package compat_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/tests/internal/judge"
)

// A group is a cgroup without limits. The kernel counts how long its processes wait for a CPU, a disk or memory.
type group struct{ *os.File }

// newGroup creates a group below that of this process.
func newGroup(t *testing.T) group {
	t.Helper()
	mount := regexp.MustCompile(`(\S+) cgroup2 `).FindSubmatch(readFile(t, "/proc/mounts"))
	own := regexp.MustCompile(`(?m)^0::(.*)`).FindSubmatch(readFile(t, "/proc/self/cgroup"))
	if mount == nil || own == nil {
		t.Fatal("cannot measure stalls: mount cgroup2")
	}
	path, err := os.MkdirTemp(filepath.Join(string(mount[1]), string(own[1])), "leadership-faults-")
	must(t, err)
	t.Cleanup(func() { harness.Await(t, patience, "every process has ended", func() error { return os.Remove(path) }) })
	dir, err := os.Open(path)
	must(t, err)
	t.Cleanup(func() { dir.Close() })
	if _, err := (group{dir}).stalled(); err != nil {
		t.Fatalf("cannot measure stalls: %v; boot the kernel with psi=1", err)
	}
	return group{dir}
}

// add moves a running server and its children into the group.
func (g group) add(t *testing.T, pid int) {
	t.Helper()
	members := filepath.Join(g.Name(), "cgroup.procs")
	must(t, os.WriteFile(members, []byte(strconv.Itoa(pid)), 0))
	for child := range strings.FieldsSeq(string(readFile(t, fmt.Sprintf("/proc/%d/task/%[1]d/children", pid)))) {
		_ = os.WriteFile(members, []byte(child), 0) // it may have ended
	}
}

func (g group) stalled() (total time.Duration, err error) {
	for _, name := range []string{"cpu.pressure", "io.pressure", "memory.pressure"} {
		var micros time.Duration
		text, readErr := os.ReadFile(filepath.Join(g.Name(), name))
		_, some, _ := strings.Cut(string(text), "total=")
		_, scanErr := fmt.Sscan(some, &micros)
		total, err = total+1000*micros, errors.Join(err, readErr, scanErr)
	}
	return total, err
}

// measureStalls drives the journal's clock until ctx ends.
func (r *trial) measureStalls(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(judge.Tick) {
		stalled, _ := r.group.stalled() // newGroup has checked it
		r.mu.Lock()
		r.clock.Sample(time.Now(), stalled)
		r.mu.Unlock()
	}
}
