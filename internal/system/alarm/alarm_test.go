package alarm

import (
	"testing"
	"time"
)

func TestEachSetReplacesTheDelayAndRingsOnce(t *testing.T) {
	for name, newAlarm := range map[string]func(func()) Alarm{"kernel": newKernel, "portable": newPortable} {
		t.Run(name, func(t *testing.T) {
			rings := make(chan time.Time, 1)
			a := newAlarm(func() { rings <- time.Now() })
			defer a.Close()
			for range 20 {
				for _, d := range []time.Duration{-time.Second, 0, time.Microsecond, 2 * time.Millisecond} {
					a.Set(time.Hour)
					set := time.Now()
					a.Set(d)
					select {
					case at := <-rings:
						if at.Sub(set) < max(d, 0) {
							t.Fatalf("Set(%v) rang after %v", d, at.Sub(set))
						}
					case <-time.After(time.Minute):
						t.Fatalf("Set(%v) did not ring", d)
					}
				}
			}
		})
	}
}
