package alarm

import (
	"errors"
	"testing"

	"golang.org/x/sys/unix"
)

func TestCloseReleasesTheKernelTimer(t *testing.T) {
	k, ok := newKernel(func() {}).(*kernel)
	if !ok {
		t.Fatal("newKernel did not use a kernel timer")
	}
	k.Close()
	if _, err := unix.FcntlInt(k.fd, unix.F_GETFD, 0); !errors.Is(err, unix.EBADF) {
		t.Errorf("the descriptor is still open: %v", err)
	}
}

func TestNewWorksWithoutAFreeDescriptor(t *testing.T) {
	newKernel(func() {}).Close() // starts Go's poller, which needs descriptors too
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Max: limit.Max}); err != nil {
		t.Fatal(err)
	}
	a := newKernel(func() {})
	defer a.Close()
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if _, ok := a.(portable); !ok {
		t.Errorf("got %T, want the portable alarm", a)
	}
}
