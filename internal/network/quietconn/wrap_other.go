//go:build !linux || race

package quietconn

import (
	"io"
	"net"
	"os"
)

// Wrap returns c. Only Linux has stable raw system calls, and the race detector must see reads and writes.
func Wrap(c net.Conn) net.Conn { return c }

// Pipe returns f, for the same reasons.
func Pipe(f *os.File) io.ReadWriteCloser { return f }

// WakeMonitor has nothing to do, because every read wakes the monitor thread.
func WakeMonitor() {}
