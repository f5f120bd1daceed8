//go:build !linux

package peers

import "syscall"

// watchByKernel does nothing here: a machine that vanished is noticed when its Answer is overdue.
func watchByKernel(_, _ string, _ syscall.RawConn) error { return nil }
