package testcluster

import (
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/core"
)

// epoch lies before the time at which a bubble begins.
var epoch = time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)

// Clock measures the leases of one process. It follows the time of the bubble, unless the
// process stands still or its machine sleeps.
type Clock struct {
	ahead   atomic.Int64 // nanoseconds
	stopped atomic.Int64 // a reading that stays; 0: it goes
}

// Now implements the SDK's and the host's source of time.
func (c *Clock) Now() core.Time {
	if at := c.stopped.Load(); at != 0 {
		return core.Time(at)
	}
	return core.Time(int64(time.Since(epoch)) + c.ahead.Load())
}

// Sleep is a machine that was suspended: the clock of leases has gone on, timers have not.
func (c *Clock) Sleep(d time.Duration) { c.ahead.Add(int64(d)) }

// Stop makes the process stand still as far as its leases can tell, until Go.
func (c *Clock) Stop() { c.stopped.Store(int64(c.Now())) }

// Go undoes Stop: all the time that has passed is there at once.
func (c *Clock) Go() { c.stopped.Store(0) }
