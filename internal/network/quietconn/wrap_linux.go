//go:build !race

package quietconn

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// maxBytes keeps each system call short, because the garbage collector has to wait for it.
const maxBytes = 64 << 10

// Wrap returns a connection with the same deadlines and errors as c. It returns c itself unless that is a [*net.TCPConn].
func Wrap(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	return &conn{Conn: c, quiet: stream{raw, func(op string, cause error) error {
		if raw, ok := errors.AsType[*net.OpError](cause); ok {
			cause = raw.Err
		}
		if errno, ok := errors.AsType[syscall.Errno](cause); ok {
			cause = os.NewSyscallError(op, errno)
		}
		return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: cause}
	}}}
}

// WakeMonitor wakes the monitor thread, as a read of package net does. While that thread sleeps, which it does until the next
// timer is due, no goroutine is preempted.
func WakeMonitor() { _, _, _ = syscall.Syscall(syscall.SYS_GETPID, 0, 0, 0) }

type conn struct {
	net.Conn
	quiet stream
}

func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return c.Conn.Read(p)
	}
	return c.quiet.Read(p)
}

func (c *conn) Write(p []byte) (int, error) { return c.quiet.Write(p) }

// stream reads and writes a descriptor that never blocks.
type stream struct {
	raw      syscall.RawConn
	describe func(op string, cause error) error // returns the error that the standard library would return
}

func (s *stream) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	t := transfer{data: p}
	err := s.raw.Read(t.read)
	if err == nil && t.errno == 0 && t.done == 0 {
		return 0, io.EOF
	}
	return t.done, s.failure("read", err, t.errno)
}

func (s *stream) Write(p []byte) (int, error) {
	t := transfer{data: p}
	err := s.raw.Write(t.write)
	return t.done, s.failure("write", err, t.errno)
}

func (s *stream) failure(op string, wait error, errno syscall.Errno) error {
	switch {
	case wait != nil:
		return s.describe(op, wait)
	case errno != 0:
		return s.describe(op, errno)
	}
	return nil
}

// transfer is one call of Read or Write. Its methods read and write return false to wait for the socket.
type transfer struct {
	data  []byte
	done  int
	errno syscall.Errno
}

func (t *transfer) read(fd uintptr) bool {
	t.call(syscall.SYS_READ, fd)
	return t.errno != syscall.EAGAIN
}

func (t *transfer) write(fd uintptr) bool {
	t.errno = 0
	for t.done < len(t.data) && t.errno == 0 {
		t.call(syscall.SYS_WRITE, fd)
	}
	return t.errno != syscall.EAGAIN
}

func (t *transfer) call(trap, fd uintptr) {
	var n uintptr
	size := uintptr(min(len(t.data[t.done:]), maxBytes))
	for again := true; again; again = t.errno == syscall.EINTR {
		n, _, t.errno = syscall.RawSyscall(trap, fd, uintptr(unsafe.Pointer(&t.data[t.done])), size) //nolint:gosec // as package syscall does
	}
	if t.errno == 0 {
		t.done += int(n)
	}
}
