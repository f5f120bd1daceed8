//go:build unix

package storeserver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/internal/system/disk"
)

// Pause stops all processes of the server where they are (SIGSTOP), as a machine that hangs does:
// connections stay open, nothing is answered.
func (s *Server) Pause() {
	if p := s.process.Load(); !p.Ended() {
		p.Signal(syscall.SIGSTOP) // the first process first, which then starts no more
		await(func() bool { state := stateOf(p.PID()); return state == 'T' || gone(state) })
		s.signal(syscall.SIGSTOP)
	}
}

// Resume lets a paused server go on (SIGCONT).
func (s *Server) Resume() { s.signal(syscall.SIGCONT) }

// Kill ends the server by SIGKILL, paused or not, and waits until all its processes are gone.
func (s *Server) Kill() {
	s.Pause()
	for _, pid := range s.signal(syscall.SIGKILL) {
		<-s.process.Load().Done()
		await(func() bool { return gone(stateOf(pid)) })
	}
	_ = disk.Unlock(s.lock.Swap(nil))
}

// signal sends a signal to all processes of the server, and returns them.
func (s *Server) signal(signal syscall.Signal) []int {
	all := s.pids()
	for _, pid := range all {
		_ = syscall.Kill(pid, signal) // it may have ended
	}
	return all
}

// pids are the first process and its descendants. PostgreSQL's are no group: each makes a session of its own.
func (s *Server) pids() []int {
	if p := s.process.Load(); !p.Ended() {
		return append([]int{p.PID()}, descendants(p.PID())...)
	}
	return nil
}

// LimitFiles lets no process of the server write beyond so many bytes of a file, as
// on a disk that is full; 0: no limit. What is in files already can be rewritten.
// PostgreSQL needs 16 MiB for its write-ahead log and reports a table that grows
// beyond; the others end when they cannot write.
func (s *Server) LimitFiles(bytes uint64) error {
	limit := "unlimited"
	if bytes > 0 {
		limit = strconv.FormatUint(bytes, 10)
	}
	// A process that is started meanwhile would inherit the old limit, and be missing from the list.
	if p := s.process.Load(); !p.Ended() && stateOf(p.PID()) != 'T' {
		s.Pause()
		defer s.Resume()
	}
	for _, pid := range s.pids() {
		// By a program that runs as the server does: even root may need a capability to limit others.
		err := run(s.command(context.Background(), "prlimit", "--pid", strconv.Itoa(pid), "--fsize="+limit+":unlimited"))
		if err != nil && !gone(stateOf(pid)) {
			return fmt.Errorf("limiting files, which takes util-linux: %w", err)
		}
	}
	return nil
}

// Copy copies the data of a server that was stopped or killed to the directory dst, which must not exist.
func (s *Server) Copy(dst string) error {
	if !s.process.Load().Ended() {
		return errRuns
	}
	return run(exec.Command("cp", "-a", s.path("data"), dst))
}

// RestoreFrom replaces the data of a server that was stopped or killed by a copy that Copy made. It leaves
// out PostgreSQL's lock: the number of the process in it may be another's by now.
func (s *Server) RestoreFrom(src string) error {
	if !s.process.Load().Ended() {
		return errRuns
	}
	return errors.Join(os.RemoveAll(s.path("data")), run(exec.Command("cp", "-a", src, s.path("data"))), os.RemoveAll(s.path("data/postmaster.pid")))
}

// await waits for something the kernel does in a moment, and no longer than 10 s.
func await(done func() bool) {
	for end := time.Now().Add(10 * time.Second); !done() && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}

// gone reports whether a state is that of a process that runs and holds nothing any more.
func gone(state byte) bool { return state == 0 || state == 'Z' || state == 'X' }

// status is what the system says of a process.
type status struct {
	state  byte // T: stopped, Z: ended and not waited for, ...
	parent int
}

// stateOf is 0 when there is no such process.
func stateOf(pid int) byte { return processes(pid)[pid].state }

// descendants finds the children of a process, and theirs.
func descendants(root int) []int {
	children := map[int][]int{}
	for pid, s := range processes(0) {
		children[s.parent] = append(children[s.parent], pid)
	}
	var found []int
	for next := children[root]; len(next) > 0; {
		pid := next[0]
		next = append(next[1:], children[pid]...)
		found = append(found, pid)
	}
	return found
}
