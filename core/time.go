package core

import "time"

// Time is a reading of one process's own clock, in nanoseconds. The clock includes suspended time,
// is never set or slewed, and keeps its rate within Epsilon of true time. Readings of different
// processes are never compared.
type Time int64

// Never is the deadline of a component that has nothing to wait for.
const Never Time = 1<<63 - 1

// MinTime is before every reading. A clock may start at any value.
const MinTime Time = -1 << 63

// Add returns t+d, or Never if t is Never or the sum overflows.
func (t Time) Add(d time.Duration) Time {
	if t == Never || (d > 0 && int64(t) > int64(Never)-int64(d)) {
		return Never
	}
	return t + Time(d)
}

// Sub returns the duration t-u.
func (t Time) Sub(u Time) time.Duration { return time.Duration(t - u) }

// Epsilon bounds a clock's rate error against true time, in parts per thousand. 0 means
// DefaultEpsilon, since no clock is exact.
type Epsilon int64

// DefaultEpsilon is 1 %, about fifty times the drift of a crystal.
const DefaultEpsilon Epsilon = 10

// Permille returns the bound in parts per thousand, with the default applied.
func (e Epsilon) Permille() int64 {
	if e == 0 {
		return int64(DefaultEpsilon)
	}
	return int64(e)
}

// Stretch returns d(1+ε), rounded up: after this long on any clock within ε, at least d has passed
// in true time.
func (e Epsilon) Stretch(d time.Duration) time.Duration {
	return d + time.Duration((int64(d)*e.Permille()+999)/1000)
}

// Shrink returns d(1-ε), rounded down: after this long on any clock within ε, at most d has passed
// in true time.
func (e Epsilon) Shrink(d time.Duration) time.Duration {
	return d - time.Duration((int64(d)*e.Permille()+999)/1000)
}
