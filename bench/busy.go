package main

import (
	"fmt"
	"os"
	"time"
)

// maxBusyShare is how much of the machine other programs may use without a warning.
const maxBusyShare = 0.25

// busyShare returns the share of all CPUs that is in use during the next second. The load average would still count
// the build of the benchmark itself.
func busyShare() float64 {
	before := value(os.ReadFile("/proc/stat"))
	time.Sleep(time.Second)
	return busyBetween(string(before), string(value(os.ReadFile("/proc/stat"))))
}

// busyBetween compares two readings of /proc/stat.
func busyBetween(before, after string) float64 {
	busyBefore, allBefore := cpuTicks(before)
	busy, all := cpuTicks(after)
	return (busy - busyBefore) / max(all-allBefore, 1)
}

func cpuTicks(stat string) (busy, all float64) {
	var user, nice, system, idle, disk, interrupts, softInterrupts, stolen float64
	value(fmt.Sscan(stat, new(string), &user, &nice, &system, &idle, &disk, &interrupts, &softInterrupts, &stolen))
	busy = user + nice + system + interrupts + softInterrupts + stolen
	return busy, busy + idle + disk
}
