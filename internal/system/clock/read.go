//go:build unix && !linux

package clock

import "golang.org/x/sys/unix"

// read panics when the kernel lacks the clock: without it no lease can be kept.
func read(id int32) int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(id, &ts); err != nil {
		panic("clock_gettime: " + err.Error())
	}
	return ts.Nano()
}
