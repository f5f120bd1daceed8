//go:build !race

package transport

import (
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// Quiet returns a TCP connection that reads and writes without telling the scheduler of its system calls, which
// never block. In a process at rest each of them would wake the runtime's monitor thread, which is a fifth of
// what an idle node costs.
func Quiet(conn net.Conn) net.Conn {
	if tcp, is := conn.(*net.TCPConn); is {
		if raw, err := tcp.SyscallConn(); err == nil {
			return &quiet{conn, raw}
		}
	}
	return conn
}

type quiet struct {
	net.Conn
	raw syscall.RawConn
}

func (q *quiet) Read(p []byte) (int, error) {
	n, err := q.transfer("read", q.raw.Read, syscall.SYS_READ, p)
	if n == 0 && err == nil && len(p) > 0 {
		err = io.EOF
	}
	return n, err
}

func (q *quiet) Write(p []byte) (written int, err error) {
	for n := 0; written < len(p) && err == nil; written += n {
		n, err = q.transfer("write", q.raw.Write, syscall.SYS_WRITE, p[written:])
	}
	return written, err
}

// transfer makes one system call as soon as the socket is ready for it.
func (q *quiet) transfer(op string, whenReady func(func(uintptr) bool) error, call uintptr, p []byte) (int, error) {
	var n uintptr
	var errno syscall.Errno
	err := whenReady(func(fd uintptr) bool {
		for errno = syscall.EINTR; errno == syscall.EINTR; {
			n, _, errno = syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p))) //nolint:gosec // as package syscall does
		}
		return errno != syscall.EAGAIN
	})
	if err == nil && errno != 0 {
		err = &net.OpError{Op: op, Net: "tcp", Source: q.LocalAddr(), Addr: q.RemoteAddr(), Err: os.NewSyscallError(op, errno)}
	}
	if err != nil {
		return 0, err
	}
	return int(n), nil //nolint:gosec // at most len(p)
}
