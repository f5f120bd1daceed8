package heaptrim

import (
	"math"
	"runtime"
	"testing"
)

func TestOnlyABusyProcessGetsMoreRoom(t *testing.T) {
	h, percent, calls := heap{allocated: 1 << 30, live: 20 << 20}, usualPercent, 0
	r := newRoom(func() heap { return h }, func() uint64 { return math.MaxUint64 }, func(p int) { percent = p; calls++ })
	for _, phase := range []struct {
		name           string
		bytes          uint64 // allocated per step
		steps, percent int
	}{
		{"after the start", 0, 1, usualPercent},
		{"steady work", busyBytes, 100, usualPercent},
		{"a burst", 2 * busyBytes, 1, busyPercent},
		{"a pause in it", 0, busySteps - 1, busyPercent},
		{"its second part", 2 * busyBytes, 5, busyPercent},
		{"steady work again", busyBytes, busySteps, usualPercent},
	} {
		for range phase.steps {
			h.allocated += phase.bytes
			r.step()
		}
		if percent != phase.percent {
			t.Errorf("%s: GOGC is %d, want %d", phase.name, percent, phase.percent)
		}
	}
	if calls != 2 {
		t.Errorf("GOGC was set %d times, want twice", calls)
	}
}

func TestTheExtraRoomHasACeiling(t *testing.T) {
	for _, c := range []struct{ limitMiB, liveMiB, heapMiB uint64 }{
		{1 << 20, 10, 50},
		{1 << 20, 64, 256},
		{1 << 20, 1000, 2000},
		{512, 32, 128},
		{256, 50, 100},
	} {
		h, percent := heap{live: 1 << 20}, usualPercent
		r := newRoom(func() heap { return h }, func() uint64 { return c.limitMiB << 20 }, func(p int) { percent = p })
		h.allocated += 2 * busyBytes
		r.step()
		h.live = c.liveMiB << 20 // as a collection finds it before the next step
		r.fit()
		if got := c.liveMiB * uint64(100+percent) / 100; got != c.heapMiB {
			t.Errorf("with a limit of %d MiB, %d MiB may grow to %d, want %d", c.limitMiB, c.liveMiB, got, c.heapMiB)
		}
	}
}

func TestACollectionIsNoticed(t *testing.T) {
	collected := afterCollection()
	runtime.GC()
	<-collected
}
