// Package alarm is a timer for a process that sleeps and wakes many times a second.
//
// In an idle process, a Go timer wakes threads about four times: the poller rounds its wait down to whole milliseconds and
// waits again, and the monitor thread waits for the same moment. A kernel timer wakes one thread once.
package alarm

import (
	"math"
	"sync/atomic"
	"time"
)

// Alarm calls a function after a delay. Its methods must not be called concurrently.
type Alarm interface {
	// Set replaces the pending delay, if there is one.
	Set(time.Duration)
	// Close releases the alarm. Set must not be called afterwards. A call that is already due may still follow.
	Close()
}

var useKernel atomic.Bool

// UseKernelTimers makes [New] use kernel timers where there are any. Only a program, and no library, may decide that, because
// they do not work in the virtual time of tests.
func UseKernelTimers() { useKernel.Store(true) }

// New returns an alarm that is not set. ring must not block.
func New(ring func()) Alarm {
	if useKernel.Load() {
		return newKernel(ring)
	}
	return newPortable(ring)
}

func newPortable(ring func()) Alarm { return portable{time.AfterFunc(math.MaxInt64, ring)} }

type portable struct{ timer *time.Timer }

func (p portable) Set(d time.Duration) { p.timer.Reset(d) }
func (p portable) Close()              { p.timer.Stop() }
