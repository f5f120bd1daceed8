package supervisor

import (
	"testing"
	"time"
)

// TestASlowClockKillsInTime: the kernel lets a time daemon slow the clock that timers run
// by, by a tenth. Even then the lease is not over when all is to be dead.
func TestASlowClockKillsInTime(t *testing.T) {
	const now, remaining, margin, grace = int64(1e15), 4 * time.Second, 500 * time.Millisecond, time.Second
	s := scheduleOf(now, remaining, margin, grace)
	if !(now < s.TermAt && s.TermAt < s.KillAt) || time.Duration(s.KillAt-s.TermAt) != grace {
		t.Fatalf("%+v", s)
	}
	if kill := time.Duration(s.KillAt-now) * 10 / 9; kill > remaining-margin {
		t.Errorf("by a clock that is slow by a tenth: killed after %v of %v", kill, remaining)
	}
	if s := scheduleOf(now, margin/2, margin, grace); s.KillAt >= now {
		t.Errorf("with less than the margin left: %+v at %d", s, now)
	}
}

func TestTimesThatDoNotFitAreRefused(t *testing.T) {
	for what, j := range map[string]Job{
		"no margin":         {TTL: time.Second},
		"a grace too long":  {TTL: time.Second, Margin: 100 * time.Millisecond, Grace: 401 * time.Millisecond},
		"a grace below 0":   {TTL: time.Second, Margin: 100 * time.Millisecond, Grace: -1},
		"patience below 0":  {TTL: time.Second, Margin: 100 * time.Millisecond, StopWithin: -1},
		"a time-out before": {TTL: time.Second, Margin: 100 * time.Millisecond, WaitFor: -1},
	} {
		if _, err := j.Run(t.Context()); err == nil {
			t.Errorf("%s: accepted", what)
		}
	}
}
