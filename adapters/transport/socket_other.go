//go:build !linux || race

package transport

import "net"

// Quiet returns conn: see socket_linux.go. The race detector knows only from package syscall that what is read was
// written before.
func Quiet(conn net.Conn) net.Conn { return conn }
