package alarm

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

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

// A test cannot suspend the machine, so it asks the kernel which clock the timer follows.
func TestSinceBootRingsAtATimeOfTheClockThatCountsSuspensions(t *testing.T) {
	boottime := func() time.Duration {
		var now unix.Timespec
		_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now)
		return time.Duration(now.Nano())
	}
	rings := make(chan time.Duration, 1)
	a := sinceBoot(func() { rings <- boottime() })
	defer a.Close()
	a.Set(boottime() + time.Hour)
	info, err := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", a.(*kernel).fd))
	for _, want := range []string{fmt.Sprintf("clockid: %d\n", unix.CLOCK_BOOTTIME), fmt.Sprintf("settime flags: 0%o\n", unix.TFD_TIMER_ABSTIME)} {
		if !strings.Contains(string(info), want) {
			t.Fatalf("want %q in %s, %v", want, info, err)
		}
	}
	for _, at := range []time.Duration{boottime() + 10*time.Millisecond, boottime() - time.Second, 0} {
		a.Set(at)
		if rang := <-rings; rang < at {
			t.Errorf("set to %v, it rang at %v", at, rang)
		}
	}
}
