package judge

import (
	"slices"
	"time"
)

const (
	// Tick is how long the sampler of a [Clock] must sleep between samples.
	Tick = 50 * time.Millisecond
	// freeze is the shortest stall that can cost a correct client a request or a lease.
	freeze = time.Second
)

// A Clock follows the wall clock, but stops while the tested processes or the sampler wait for the machine.
type Clock struct {
	// Faults are the long stalls. One that stops the sampler too counts as an outage.
	Faults []Fault

	walls   []time.Time
	times   []Time
	stalled time.Duration
	moved   time.Time // the latest sample that was not wholly a stall
}

// Sample advances the clock to now. The argument stalled is the time for which the processes have waited in all.
func (c *Clock) Sample(now time.Time, stalled time.Duration) {
	at := c.At(now)
	if len(c.walls) == 0 {
		c.moved = now
	} else {
		gained := max(Tick-(stalled-c.stalled), Tick/100) // events must keep their order
		if now.Sub(c.walls[len(c.walls)-1]) > freeze {
			c.Faults = append(c.Faults, Fault{Kind: Silent, From: at, To: at + gained})
		} else if now.Sub(c.moved) > freeze {
			c.Faults, c.moved = append(c.Faults, Fault{Kind: Overload, From: c.At(c.moved), To: at + gained}), now
		}
		if at += gained; gained > Tick/100 {
			c.moved = now
		}
	}
	c.walls, c.times, c.stalled = append(c.walls, now), append(c.times, at), stalled
}

// At converts a time of the wall clock. The zero time becomes [Never].
func (c *Clock) At(wall time.Time) Time {
	i, _ := slices.BinarySearchFunc(c.walls, wall, time.Time.Compare)
	switch {
	case wall.IsZero():
		return Never
	case i == 0:
		return 0
	case i == len(c.walls):
		return c.times[i-1]
	}
	share := float64(wall.Sub(c.walls[i-1])) / float64(c.walls[i].Sub(c.walls[i-1]))
	return c.times[i-1] + Time(share*float64(c.times[i]-c.times[i-1]))
}
