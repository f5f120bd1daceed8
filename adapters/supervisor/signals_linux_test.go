//go:build !portable

package supervisor

import (
	"testing"
	"testing/synctest"
	"time"
)

// If the wait for SIGTERM ended early, a run that the signal has stopped would count as a success.
func TestAPauseDoesNotUseUpTheWaitForSignals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget, checks := pollBudget(10), 0
		budget.await(func() bool {
			time.Sleep(time.Hour)
			checks++
			return false
		})
		if checks != 11 {
			t.Errorf("the wait ended after %d checks, want 11", checks)
		}
	})
}
