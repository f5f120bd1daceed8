package alarm

import (
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// newKernel returns a kernel timer, or a Go timer if the kernel refuses one.
func newKernel(ring func()) Alarm {
	if k := onClock(unix.CLOCK_MONOTONIC, 0, ring); k != nil {
		return k
	}
	return newPortable(ring)
}

// sinceBoot returns a kernel timer that also counts the time for which the machine is suspended, or nil if there is none. Its Set
// takes a reading of CLOCK_BOOTTIME instead of a delay.
func sinceBoot(ring func()) Alarm { return onClock(unix.CLOCK_BOOTTIME, unix.TFD_TIMER_ABSTIME, ring) }

// onClock returns nil if the kernel refuses the timer.
func onClock(clock int, flags uintptr, ring func()) Alarm {
	fd, err := unix.TimerfdCreate(clock, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil
	}
	k := &kernel{fd: uintptr(fd), flags: flags, file: os.NewFile(uintptr(fd), "timerfd")}
	raw, err := k.file.SyscallConn()
	// Only a file that the poller has accepted takes a deadline.
	if err != nil || k.file.SetDeadline(time.Time{}) != nil || k.set(0) != 0 {
		k.Close()
		return nil
	}
	go func() {
		_ = raw.Read(func(fd uintptr) (done bool) { // Read fails when the file is closed
			if expired(fd) {
				ring()
			}
			return false
		})
	}()
	return k
}

// kernel uses raw system calls, because they never block, and announcing them would wake the monitor thread.
type kernel struct {
	fd    uintptr
	flags uintptr // of timerfd_settime
	file  *os.File
}

func (k *kernel) Set(d time.Duration) { _ = k.set(max(d, 1)) } // onClock has seen the call succeed
func (k *kernel) Close()              { _ = k.file.Close() }

// set starts the timer, or stops it if d is 0.
func (k *kernel) set(d time.Duration) unix.Errno {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}
	_, _, errno := unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, k.fd, k.flags, uintptr(unsafe.Pointer(&spec)), 0, 0, 0) //nolint:gosec // as package unix does
	return errno
}

func expired(fd uintptr) bool {
	var count uint64
	_, _, errno := unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&count)), unsafe.Sizeof(count)) //nolint:gosec // as package unix does
	return errno == 0
}
