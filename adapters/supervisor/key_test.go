package supervisor

import (
	"testing"
	"time"
)

func TestASkippedRunNamesItsKeyIfThatIsCertain(t *testing.T) {
	began := time.Date(2026, 1, 2, 3, 59, 58, 0, time.UTC)
	for want, job := range map[string]*Job{"v1": {Key: "v1"}, "2026-01-02T00:00:00Z": {Period: 24 * time.Hour}, "this run's period": {Period: time.Hour}} {
		if got := job.keyBetween(began, began.Add(3*time.Second)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
