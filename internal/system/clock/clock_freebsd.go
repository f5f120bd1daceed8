package clock

import "golang.org/x/sys/unix"

// Weakness is what whoever leads from this machine should know.
const Weakness = "on FreeBSD the clock may stop while the machine is suspended, so a process can resume with a lease that has expired; disable suspend, and have resources check the fencing token"

// Boottime reads the clock, for comparing readings of processes of one machine. The manual
// of FreeBSD 15 says that CLOCK_MONOTONIC goes on while the machine sleeps; kernels before
// read the same counter for it as for CLOCK_UPTIME. A time daemon slews it by 0.55 % at
// most, within the drift that leases allow for.
func Boottime() int64 { return read(unix.CLOCK_MONOTONIC) }
