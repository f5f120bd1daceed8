//go:build unix

// Package stderrtest makes pipes that cannot be written, to be given to a process as its standard error.
package stderrtest

import (
	"os"
	"syscall"
	"testing"
)

// Unread returns, by name, a pipe whose reader has gone and a full pipe whose reader is stuck.
func Unread(t testing.TB) map[string]*os.File {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	reader, gone, err := os.Pipe()
	must(err)
	must(reader.Close())
	reader, stuck, err := os.Pipe()
	must(err)
	t.Cleanup(func() { _, _, _ = gone.Close(), reader.Close(), stuck.Close() })
	fd := int(stuck.Fd())
	must(syscall.SetNonblock(fd, true))
	for page := make([]byte, 4096); err == nil; {
		_, err = syscall.Write(fd, page)
	}
	must(syscall.SetNonblock(fd, false))
	return map[string]*os.File{"gone": gone, "stuck": stuck}
}
