package core

import "time"

// Allowance is a token bucket that limits the rate of an action.
type Allowance struct {
	left, burst int
	every       time.Duration
	filledAt    Time
}

// NewAllowance returns a full bucket that allows burst actions at once, and one more after each interval
// every.
func NewAllowance(now Time, burst int, every time.Duration) Allowance {
	return Allowance{left: burst, burst: burst, every: every, filledAt: now}
}

// Take reports whether one more action is allowed now, and counts it.
func (a *Allowance) Take(now Time) bool {
	if n := int64(now.Sub(a.filledAt) / a.every); n > 0 {
		a.left = int(min(int64(a.burst), int64(a.left)+n))
		a.filledAt = a.filledAt.Add(time.Duration(n) * a.every)
	}
	if a.left == 0 {
		return false
	}
	a.left--
	return true
}
