package supervisor

import (
	"time"

	"github.com/omnirelay/leadership/internal/system/alarm"
	"github.com/omnirelay/leadership/internal/system/clock"
)

// look is the longest time between two readings of the clock, where no timer counts the time that the machine is suspended.
const look = 100 * time.Millisecond

// waker ends a helper's wait at a time of [clock.Boottime], even if the machine is suspended meanwhile.
type waker struct {
	alarm.Alarm
	rung  chan struct{}
	polls bool // the alarm stands still during a suspension, as Go's timers do
}

func newWaker() *waker {
	w := &waker{rung: make(chan struct{}, 1)}
	if w.Alarm = alarm.SinceBoot(w.ring); w.Alarm == nil {
		w.Alarm, w.polls = alarm.New(w.ring), true
	}
	return w
}

func (w *waker) ring() {
	select {
	case w.rung <- struct{}{}:
	default:
	}
}

// at replaces the time. The channel may deliver earlier, so the caller must read the clock again.
func (w *waker) at(boottime int64) <-chan struct{} {
	if w.polls {
		w.Set(min(time.Duration(boottime-clock.Boottime()), look))
	} else {
		w.Set(time.Duration(boottime))
	}
	return w.rung
}
