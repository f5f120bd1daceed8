package witness

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Supported says whether this operating system can prove the exit of another process.
const Supported = true

var errUnsupported = errors.New("witnessed exits need Linux 5.3 or later")

// peerProcess returns a pidfd of the process that connected, which claims to have the id pid in its own namespace.
func peerProcess(conn *net.UnixConn, pid int) (*os.File, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	var pidfd int
	if failed := raw.Control(func(fd uintptr) { pidfd, err = peerPidfd(int(fd)) }); failed != nil || err != nil {
		return nil, errors.Join(failed, err)
	}
	process := pollable(pidfd)
	// The exit of a proxy would prove nothing about the process behind it.
	if actual := innermostPID(pidfd); actual > 0 && actual != pid {
		return nil, errors.Join(fmt.Errorf("process %d connected on behalf of process %d; connect directly", actual, pid), process.Close())
	}
	return process, nil
}

// peerPidfd works across PID namespaces from Linux 6.5 on. Before that it opens the peer's process id. If that id was
// reused meanwhile, the peer is already dead, so a later report is still true.
func peerPidfd(socket int) (int, error) {
	if pidfd, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_PEERPIDFD); err == nil {
		return pidfd, nil
	}
	peer, err := unix.GetsockoptUcred(socket, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return 0, os.NewSyscallError("getsockopt", err)
	}
	if peer.Pid == 0 {
		return 0, errors.New("the process is in a PID namespace that the witness cannot see; share the namespace, or use Linux 6.5 or later")
	}
	pidfd, err := unix.PidfdOpen(int(peer.Pid), 0)
	if err != nil {
		return 0, fmt.Errorf("%w: pidfd_open: %w", errUnsupported, err)
	}
	return pidfd, nil
}

// innermostPID returns the id that a process has in its own namespace, or at most 0 if that is not visible from here.
func innermostPID(pidfd int) int {
	info, _ := os.ReadFile("/proc/self/fdinfo/" + strconv.Itoa(pidfd)) // without /proc the id is not visible
	for line := range strings.Lines(string(info)) {
		if ids := strings.Fields(line); len(ids) > 1 && ids[0] == "NSpid:" {
			pid, _ := strconv.Atoi(ids[len(ids)-1])
			return pid
		}
	}
	return 0
}

// pollable wraps a descriptor so that Go's poller waits for it.
func pollable(fd int) *os.File {
	_ = unix.SetNonblock(fd, true) // if this fails, exited cannot wait and nothing is reported
	return os.NewFile(uintptr(fd), "pidfd")
}

// exited waits until all threads of a process have exited, and reports false if ctx ends first. The first process of
// a PID namespace exits only after all others in that namespace.
func exited(ctx context.Context, pidfd *os.File) (gone bool) {
	raw, err := pidfd.SyscallConn()
	if err != nil {
		return false
	}
	defer context.AfterFunc(ctx, func() { _ = pidfd.SetReadDeadline(time.Now()) })()
	_ = raw.Read(func(fd uintptr) bool { // an error leaves gone false
		state := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		for {
			if _, err := unix.Poll(state, 0); !errors.Is(err, unix.EINTR) {
				gone = err == nil && state[0].Revents&unix.POLLIN != 0
				return gone
			}
		}
	})
	return gone
}

// receive reads once from a socket.
func receive(conn *net.UnixConn) (data []byte, files []*os.File, err error) {
	data, control := make([]byte, 512), make([]byte, unix.CmsgSpace(4))
	n, controlBytes, _, _, err := conn.ReadMsgUnix(data, control)
	if err != nil {
		return nil, nil, err
	}
	if n == 0 {
		return nil, nil, io.EOF
	}
	messages, err := unix.ParseSocketControlMessage(control[:controlBytes])
	for i := range messages {
		fds, _ := unix.ParseUnixRights(&messages[i]) // other kinds of message carry none
		for _, fd := range fds {
			files = append(files, pollable(fd))
		}
	}
	return data[:n], files, err
}

// socketPair returns two connected sockets.
func socketPair() (a, b *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	return os.NewFile(uintptr(fds[0]), "witness"), os.NewFile(uintptr(fds[1]), "witness"), nil
}

// detached keeps a private witness away from the signals that a terminal or a shell sends to its parent's group.
func detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// send writes a line, with the descriptors in rights. It does not wait for a witness that is stopped.
func send(socket *os.File, line string, rights []byte) error {
	n, err := unix.SendmsgN(int(socket.Fd()), []byte(line), rights, nil, unix.MSG_NOSIGNAL|unix.MSG_DONTWAIT)
	switch {
	case errors.Is(err, unix.EPIPE) || errors.Is(err, unix.ECONNRESET): // a dead witness reports nothing
		return nil
	case err == nil && n < len(line):
		return io.ErrShortWrite
	}
	return os.NewSyscallError("sendmsg", err)
}

// AwaitMe makes the private witness behind a socket wait for the exit of the calling process too.
func AwaitMe(socket *os.File) error {
	pidfd, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		return Hold(socket)
	}
	defer func() { _ = unix.Close(pidfd) }()
	return send(socket, lineAlso, unix.UnixRights(pidfd))
}

// sendWithFirstProcess writes a line with a pidfd of process 1 of the caller's PID namespace.
func sendWithFirstProcess(conn *net.UnixConn, line string) error {
	pidfd, err := unix.PidfdOpen(1, 0)
	if err != nil {
		return fmt.Errorf("%w: pidfd_open: %w", errUnsupported, err)
	}
	defer func() { _ = unix.Close(pidfd) }()
	_, _, err = conn.WriteMsgUnix([]byte(line), unix.UnixRights(pidfd), nil)
	return err
}
