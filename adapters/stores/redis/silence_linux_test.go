//go:build setup

package redis

import (
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// A machine that is gone is noticed by the kernel: the options that make it so are set.
func TestConnectionsNoticeThatTheOtherIsGone(t *testing.T) {
	server := startServer(t)
	conn, err := dialer(nil, nil)(t.Context(), "tcp", server.Address())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() }) // only its options count
	raw, err := conn.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range []struct{ level, name, want int }{
		{unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 2_000},
		{unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
		{unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 1},
		{unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 1},
		{unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 1},
	} {
		var got int
		var outer error
		if err := raw.Control(func(fd uintptr) { got, outer = unix.GetsockoptInt(int(fd), o.level, o.name) }); err != nil || outer != nil {
			t.Fatal(err, outer)
		}
		if got != o.want {
			t.Errorf("option %d is %d, want %d", o.name, got, o.want)
		}
	}
}
