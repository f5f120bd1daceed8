//go:build !race

package quietconn

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Pipe returns one end of a pipe with the same deadlines as f. It returns f itself if f is in blocking mode, and f must not be
// put into that mode later, as [os.File.Fd] does.
func Pipe(f *os.File) io.ReadWriteCloser {
	raw, err := f.SyscallConn()
	if err != nil {
		return f
	}
	flags := 0
	if closed := raw.Control(func(fd uintptr) { flags, err = unix.FcntlInt(fd, unix.F_GETFL, 0) }); closed != nil || err != nil || flags&unix.O_NONBLOCK == 0 {
		return f
	}
	return &pipe{Closer: f, stream: stream{raw, func(op string, cause error) error { return &os.PathError{Op: op, Path: f.Name(), Err: cause} }}}
}

type pipe struct {
	io.Closer
	stream
}
