package clock

import "golang.org/x/sys/unix"

// Weakness is empty: nothing is lacking here.
const Weakness = ""

// Boottime reads the clock, for comparing readings of processes of one machine. On macOS,
// unlike Linux, CLOCK_MONOTONIC_RAW goes on while the machine sleeps.
func Boottime() int64 { return read(unix.CLOCK_MONOTONIC_RAW) }
