package supervisor

import "time"

// schedule is what is left of a lease, on CLOCK_BOOTTIME.
type schedule struct {
	TermAt int64 // CMD is told to end
	KillAt int64 // CMD and its descendants are killed
}

// allowsStart reports whether CMD may still be started at the given time.
func (s schedule) allowsStart(now int64) bool { return now < min(s.TermAt, s.KillAt) }

// slewTenths is by how many tenths the kernel lets a time daemon slow its clocks at most,
// that timers run by; the lease is measured by a clock that nobody slews.
const slewTenths = 1

// scheduleOf reckons from a reading of CLOCK_BOOTTIME that was made before the rest of the
// lease was asked for. margin is what the killing may take, grace what CMD has to end.
func scheduleOf(now int64, remaining, margin, grace time.Duration) schedule {
	kill := now + int64(remaining-margin)*(10-slewTenths)/10
	return schedule{TermAt: kill - int64(grace), KillAt: kill}
}

// refineAfter returns how long to wait for a renewal before the same lease is reckoned again. The allowance for a slow clock shrinks
// with the rest of the lease, so each such schedule ends later than the one before.
func (s schedule) refineAfter(now int64, least time.Duration) time.Duration {
	return max(time.Duration(s.TermAt-now)/2, least)
}
