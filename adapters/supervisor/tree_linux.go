//go:build !portable

package supervisor

import (
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/omnirelay/leadership/internal/system/backoff"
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
	switch s.Isolation {
	case PIDNamespace:
		return adopt() // to wait for init after the fuse has died
	case Cgroup:
		return s.makeGroup()
	}
	return nil
}

// finish kills the processes in the run's cgroup, if it has one, and removes the cgroup.
func (s *Site) finish() {
	if s.Isolation == Cgroup {
		repeat(s.killGroup)
		s.removeGroup()
	}
}

// killDescendants returns when all descendants of this process are dead. Only a helper may call it: the supervisor can
// have children that do not belong to the command, such as the filter in `> >(gzip >log)`.
func (s *Site) killDescendants() {
	if s.Isolation == Cgroup {
		s.killGroup()
	}
	repeat(func() bool {
		signalGroups(descendants(), unix.SIGKILL)
		return childless()
	})
	s.finish()
}

// repeat calls round until it returns true.
func repeat(round func() (done bool)) {
	for n := 1; !round(); n++ {
		time.Sleep(backoff.Policy{First: firstPause, Max: lastPause}.Delay(n))
	}
}

// signalAll sends a signal to all descendants of this process, which must be init.
func (s *Site) signalAll(sig unix.Signal) {
	if s.Isolation == PIDNamespace && os.Getpid() == 1 {
		_ = unix.Kill(-1, sig) // every other process of the namespace
		return
	}
	// There is no second round, so list twice: one listing can miss a process while its parent or sibling exits.
	signalGroups(slices.Concat(descendants(), s.groupMembers(), descendants()), sig)
}

// signalGroups signals the process group of each descendant once, which also reaches processes that are hidden or
// being forked. These groups contain only descendants, because CMD starts a session.
func signalGroups(descendants []int, sig unix.Signal) {
	signalled := map[int]bool{unix.Getpgrp(): true}
	for _, pid := range descendants {
		if group, err := unix.Getpgid(pid); err == nil && group > 1 && !signalled[group] {
			signalled[group] = true
			_ = unix.Kill(-group, sig) // gone, or of another user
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

// killGroupAtExit has the kernel send SIGKILL to a process group when this process ends, even by SIGKILL. It keeps
// both ends of a pipe open and asks for that signal on I/O: whichever end is closed first is an event on the other.
func killGroupAtExit(group int) error {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC); err != nil {
		return os.NewSyscallError("pipe", err)
	}
	for _, end := range ends {
		for _, setting := range [][2]int{{unix.F_SETOWN, -group}, {unix.F_SETSIG, int(unix.SIGKILL)}, {unix.F_SETFL, unix.O_ASYNC}} {
			if _, err := unix.FcntlInt(uintptr(end), setting[0], setting[1]); err != nil {
				return os.NewSyscallError("fcntl", err)
			}
		}
	}
	return nil
}
