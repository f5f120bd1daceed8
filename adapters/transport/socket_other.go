//go:build !linux

package transport

import "net"

// Quiet returns conn: see socket_linux.go.
func Quiet(conn net.Conn) net.Conn { return conn }
