package clock

import (
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/omnirelay/leadership/core"
)

// Weakness is empty: nothing is lacking here.
const Weakness = ""

// Clock reads the clock that leases are measured with: CLOCK_MONOTONIC_RAW, which
// no time daemon slews (chrony may slew the others by 8 %, far beyond any drift
// that a lease allows for), plus the time the machine was suspended, which is
// what CLOCK_BOOTTIME has over CLOCK_MONOTONIC.
type Clock struct {
	suspended atomic.Int64 // nanoseconds; only grows
}

const (
	// A reading of two clocks tells the suspended time only if both were read within
	// this time: else the process was preempted in between, and it tells the least that
	// it can be.
	pairWindow = 20 * time.Microsecond
	// Less than this between two readings of the suspended time is noise.
	suspendGrain = time.Millisecond
	pairTries    = 8
)

// Now reads the clock.
func (c *Clock) Now() core.Time {
	return core.Time(read(unix.CLOCK_MONOTONIC_RAW) + c.suspendedNs())
}

// start is CLOCK_MONOTONIC at startTime, by at most pairWindow more where clocks are not slow.
var startTime, start = func() (at time.Time, ns int64) {
	for range pairTries {
		at = time.Now()
		ns = read(unix.CLOCK_MONOTONIC)
		if time.Since(at) <= pairWindow {
			break
		}
	}
	return at, ns
}()

// monotonic reads CLOCK_MONOTONIC as Go does: without a system call.
func monotonic() int64 { return start + int64(time.Since(startTime)) }

// suspendedNs is how long the machine has been suspended since it booted.
func (c *Clock) suspendedNs() int64 {
	for range pairTries {
		before := monotonic()
		boot := read(unix.CLOCK_BOOTTIME)
		after := monotonic()
		if c.learn(before, boot, after) {
			break
		}
	}
	return c.suspended.Load()
}

// learn takes what CLOCK_BOOTTIME has over two readings of CLOCK_MONOTONIC around it, and
// reports whether these were close enough. Where clocks are slow they never are, and a
// suspension must be noticed all the same.
func (c *Clock) learn(before, boot, after int64) (tight bool) {
	tight = after-before <= int64(pairWindow)
	found := boot - after
	if tight {
		found = boot - before
	}
	if known := c.suspended.Load(); found-known > int64(suspendGrain) {
		c.suspended.CompareAndSwap(known, found)
	}
	return tight
}

// Boottime reads CLOCK_BOOTTIME, for comparing readings of processes of one machine.
func Boottime() int64 { return read(unix.CLOCK_BOOTTIME) }

// read panics when the kernel lacks the clock: without it no lease can be kept. The call never blocks, so the
// scheduler is not told of it, which would wake another thread.
func read(id uintptr) int64 {
	var ts unix.Timespec
	if _, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&ts)), 0); errno != 0 { //nolint:gosec // as package unix does
		panic("clock_gettime: " + errno.Error())
	}
	return ts.Nano()
}
