// Package wallclock reads the date and time of a process. Tests run many processes in one program, and give each a wall
// clock of its own.
package wallclock

import "time"

// Offset is how far the wall clock of a simulated process is ahead. A test embeds it in that process's lease clock.
type Offset time.Duration

func (o Offset) ahead() time.Duration { return time.Duration(o) }

// Now returns the time of the process that has this lease clock. That is [time.Now], unless the clock embeds an [Offset].
func Now(leaseClock any) time.Time {
	if o, ok := leaseClock.(interface{ ahead() time.Duration }); ok {
		return time.Now().Add(o.ahead())
	}
	return time.Now()
}

// Zone is the local time zone of a simulated process. A test embeds it in that process's lease clock.
type Zone struct{ Location *time.Location }

func (z Zone) local() *time.Location { return z.Location }

// Local returns the time zone of the process that has this lease clock. That is [time.Local], unless the clock embeds a [Zone].
func Local(leaseClock any) *time.Location {
	if z, ok := leaseClock.(interface{ local() *time.Location }); ok {
		return z.local()
	}
	return time.Local
}
