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
	return &conn{Conn: c, raw: raw}
}

type conn struct {
	net.Conn
	raw syscall.RawConn
}

func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return c.Conn.Read(p)
	}
	t := transfer{data: p}
	err := c.raw.Read(t.read)
	if err == nil && t.errno == 0 && t.done == 0 {
		return 0, io.EOF
	}
	return t.done, c.failure("read", err, t.errno)
}

func (c *conn) Write(p []byte) (int, error) {
	t := transfer{data: p}
	err := c.raw.Write(t.write)
	return t.done, c.failure("write", err, t.errno)
}

// failure returns the error that package net would return, or nil.
func (c *conn) failure(op string, wait error, errno syscall.Errno) error {
	if wait == nil && errno == 0 {
		return nil
	}
	cause := os.NewSyscallError(op, errno)
	if wait != nil {
		cause = wait
	}
	if raw, ok := errors.AsType[*net.OpError](wait); ok {
		cause = raw.Err
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: cause}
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
