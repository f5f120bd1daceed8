//go:build !portable

package supervisor

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/omnirelay/leadership/internal/base/backoff"
)

// Pauses between rounds of killing: what is killed needs a moment to die.
const (
	firstPause = time.Millisecond
	lastPause  = 100 * time.Millisecond
)

// adopt makes this process the parent of its descendants whose own parent dies.
func adopt() error {
	return os.NewSyscallError("prctl", unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))
}

// prepare is called by the supervisor before it starts the fuse.
func (s *Site) prepare() error {
	if err := adopt(); err != nil || s.Isolation != Cgroup {
		return err
	}
	return s.makeGroup()
}

// finish kills all descendants of this process and returns when they and their cgroup are
// gone. In a PID namespace the kernel does that.
func (s *Site) finish() {
	if s.Isolation == PIDNamespace {
		return
	}
	if s.Isolation == Cgroup {
		defer s.removeGroup() // whoever is the last of the three can
	}
	for round := 1; ; round++ {
		if s.Isolation == Cgroup {
			_ = os.WriteFile(s.killFile(), []byte("1"), 0) // gone: nobody is in it
		}
		for _, pid := range descendants(os.Getpid()) {
			_ = unix.Kill(pid, unix.SIGKILL) // gone, or of another user: found again in the next round
		}
		if childless() && (s.Isolation != Cgroup || s.emptyGroup()) {
			return
		}
		time.Sleep(backoff.Policy{First: firstPause, Max: lastPause}.Delay(round))
	}
}

// signalAll sends a signal to all descendants of this process, which must be init.
func (s *Site) signalAll(sig unix.Signal) {
	if s.Isolation == PIDNamespace && os.Getpid() == 1 {
		_ = unix.Kill(-1, sig) // every other process of the namespace
		return
	}
	// A signal to a process group also reaches a process that is being forked. Every descendant's group
	// consists of descendants, because CMD starts a session.
	signalled := map[int]bool{unix.Getpgrp(): true}
	for _, pid := range descendants(os.Getpid()) {
		if group, err := unix.Getpgid(pid); err == nil && group > 1 && !signalled[group] {
			signalled[group] = true
			_ = unix.Kill(-group, sig)
		}
	}
}

// childless reaps what has ended, and reports whether no child is left. As long as a
// descendant lives, a child does: the orphans are adopted.
func childless() bool {
	for {
		pid, err := unix.Wait4(-1, nil, unix.WNOHANG, nil)
		switch {
		case err == unix.ECHILD:
			return true
		case err == nil && pid == 0:
			return false
		}
	}
}

// descendants lists the processes below one.
func descendants(of int) (found []int) {
	children := map[int][]int{}
	stats, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is good
	for _, path := range stats {
		if pid, parent, ok := readStat(path); ok {
			children[parent] = append(children[parent], pid)
		}
	}
	next := []int{of}
	for len(next) > 0 {
		below := children[next[0]]
		delete(children, next[0]) // a number used again could close a circle
		found = append(found, below...)
		next = append(next[1:], below...)
	}
	return found
}

// readStat reads pid and parent from a line like 12 (name) S 1 ...; the name may contain
// anything.
func readStat(path string) (pid, parent int, ok bool) {
	data, _ := os.ReadFile(path) // empty: the process is gone
	var state string
	_, noPID := fmt.Sscan(string(data), &pid)
	_, noParent := fmt.Sscan(string(data[bytes.LastIndexByte(data, ')')+1:]), &state, &parent)
	return pid, parent, noPID == nil && noParent == nil
}
