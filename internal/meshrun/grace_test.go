package meshrun

import (
	"testing"
	"time"
)

func TestOnlyAnAbsentGraceGetsTheDefault(t *testing.T) {
	for want, r := range map[time.Duration]*Run{DefaultTTL / 5: {}, time.Second: {Grace: time.Second}, 0: {NoGrace: true}} {
		if got := r.grace(); got != want {
			t.Errorf("the grace period is %v, want %v", got, want)
		}
	}
}
