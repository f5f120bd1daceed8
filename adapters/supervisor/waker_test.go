package supervisor

import (
	"runtime"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/system/alarm"
	"github.com/omnirelay/leadership/internal/system/clock"
)

type setAlarm struct {
	alarm.Alarm
	to time.Duration
}

func (a *setAlarm) Set(d time.Duration) { a.to = d }

func TestAHelperPollsOnlyWithoutATimerThatCountsSuspensions(t *testing.T) {
	w := newWaker()
	defer w.Close()
	if w.polls != (runtime.GOOS != "linux") {
		t.Errorf("polls: %t", w.polls)
	}
	a, later := &setAlarm{}, clock.Boottime()+int64(time.Hour)
	for polls, want := range map[bool]time.Duration{false: time.Duration(later), true: look} {
		if (&waker{Alarm: a, polls: polls}).at(later); a.to != want {
			t.Errorf("polls: %t: the alarm is set to %v, want %v", polls, a.to, want)
		}
	}
}

// No order wakes the helper here, as when the supervisor is paused.
func TestASleepingHelperTellsTheCommandInTime(t *testing.T) {
	s := in(time.Hour)
	k, _ := begun(t, Auto, s)
	s.TermAt = clock.Boottime() + int64(2*look)
	k.send(order{Schedule: s})
	if r := <-k.reports; !r.Told || clock.Boottime() < s.TermAt {
		t.Errorf("%+v, %v after the time", r, time.Duration(clock.Boottime()-s.TermAt))
	}
}
