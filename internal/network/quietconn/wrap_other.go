//go:build !linux || race

package quietconn

import "net"

// Wrap returns c. Only Linux has stable raw system calls, and the race detector must see reads and writes.
func Wrap(c net.Conn) net.Conn { return c }
