package supervisor

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

func TestASkippedRunNamesItsKeyIfThatIsCertain(t *testing.T) {
	began := time.Date(2026, 1, 2, 3, 59, 58, 0, time.UTC)
	for want, job := range map[string]*Job{"v1": {Work: client.Job{Key: "v1"}}, "2026-01-02T00:00:00Z": {Work: client.Job{Period: client.Period{Duration: 24 * time.Hour}}}, "this run's period": {Work: client.Job{Period: client.Period{Duration: time.Hour}}}} {
		if got := job.keyBetween(began, began.Add(3*time.Second)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
