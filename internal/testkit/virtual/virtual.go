// Package virtual runs tests in the virtual time of [testing/synctest], on a network in memory. Such a test does not
// depend on the machine's speed, and it spends no real time waiting. Only tests and test kits may use this package.
//
// Virtual time advances only while every goroutine of the test waits for a channel, a timer, a [sync.WaitGroup] or a
// [sync.Cond]. A test hangs if a goroutine waits for a real socket, or for a mutex whose holder waits for time to pass.
package virtual

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// Test runs f in virtual time. f must not call [testing.T.Run] or [testing.T.Parallel].
//
// Under the race detector, Test limits the process to one CPU. The Go runtime has one race context for all timers of a
// test, and the detector crashes when two threads fire such timers at once (https://go.dev/issue/78156). The detector
// still finds races, because it looks for missing synchronization and not for simultaneous accesses.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceDetector {
		runtime.GOMAXPROCS(1)
	}
	synctest.Test(t, f)
}

// Run runs f as a subtest of t, with a virtual time of its own.
func Run(t *testing.T, name string, f func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { Test(t, f) })
}

// Clock is a lease clock that follows package time. The machine's lease clock asks the kernel, so it ignores virtual time.
// T is core.Time, which this package may not import.
type Clock[T ~int64] struct{}

// epoch is earlier than the start of virtual time, so that every reading is positive.
var epoch = time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)

// Now reads the clock.
func (Clock[T]) Now() T { return T(time.Since(epoch)) }
