package clock

import (
	"testing"
	"time"
)

func TestClockGoesOnAndNeverBack(t *testing.T) {
	var c Clock
	earliest := time.Now()
	before, start := c.Now(), time.Now()
	last := before
	for time.Since(start) < 20*time.Millisecond {
		now := c.Now()
		if now < last {
			t.Fatalf("the clock went from %d back to %d", last, now)
		}
		last = now
	}
	least := time.Since(start)
	took := c.Now().Sub(before)
	// Time daemons slew the clock of time.Now, by 8 % at most.
	if most := time.Since(earliest); took < least*9/10 || took > most*11/10 {
		t.Errorf("%v to %v took %v by the clock", least, most, took)
	}
}
