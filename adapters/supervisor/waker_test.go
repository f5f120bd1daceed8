package supervisor

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/system/clock"
)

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
