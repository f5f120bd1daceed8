package peers

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// watchByKernel has a connection end when data stays unacknowledged for deadAfter, as when the other machine
// vanished. TCP would try again at ever longer intervals, and be late when the machine is back.
func watchByKernel(_, _ string, c syscall.RawConn) error {
	var refused error
	err := c.Control(func(fd uintptr) {
		refused = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(deadAfter.Milliseconds())) //nolint:gosec // a descriptor
	})
	return errors.Join(err, refused)
}
