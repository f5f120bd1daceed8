package kernel

import (
	"math"

	"github.com/omnirelay/leadership/core"
)

const million = 1_000_000

// Never is an instant of true time that is not reached.
const Never int64 = math.MaxInt64

// Clock is the clock of one machine; it also counts suspended time. It is a straight line
// over true time that bends where its rate changes.
type Clock struct {
	segments []segment
}

// segment is the clock from one change of its rate to the next.
type segment struct {
	from int64     // true time
	base core.Time // what the clock shows then
	ppm  int64     // rate error in parts per million
}

// NewClock returns a clock that shows a reading at an instant of true time, and has a rate error in parts per million.
func NewClock(at int64, shows core.Time, ppm int64) *Clock {
	return &Clock{segments: []segment{{from: at, base: shows, ppm: ppm}}}
}

// At returns what the clock shows at an instant of true time.
func (c *Clock) At(t int64) core.Time {
	i := len(c.segments) - 1
	for i > 0 && t < c.segments[i].from {
		i--
	}
	s := c.segments[i]
	d, rate := t-s.from, million+s.ppm
	return s.base + core.Time(d/million*rate+d%million*rate/million)
}

// When returns the first instant of true time at which the clock shows at least r, if its
// rate stays as it is.
func (c *Clock) When(r core.Time) int64 {
	if r == core.Never {
		return Never
	}
	s := c.segments[len(c.segments)-1]
	d := int64(r - s.base)
	if d <= 0 {
		return s.from
	}
	rate := million + s.ppm
	return s.from + d/rate*million + (d%rate*million+rate-1)/rate
}

// setRate changes the clock's rate error from instant t on.
func (c *Clock) setRate(t, ppm int64) {
	c.segments = append(c.segments, segment{from: t, base: c.At(t), ppm: ppm})
}
