package client

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// suspendableClock runs like the timers, plus the suspensions that a test adds.
type suspendableClock struct {
	start     time.Time
	suspended atomic.Int64
}

func (c *suspendableClock) Now() core.Time {
	return core.Time(int64(time.Since(c.start)) + c.suspended.Load())
}

func TestOnlyAResumptionWakesIdleClients(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		machine := &suspendableClock{start: time.Now()}
		w := &resumeWatcher{clock: machine}
		w.notify(make(chan struct{}, 1))() // the watcher must start again after its last client has left
		first, second := make(chan struct{}, 1), make(chan struct{}, 1)
		defer w.notify(first)()
		defer w.notify(second)()
		for i, step := range []struct {
			suspension time.Duration
			wakes      int
		}{{0, 0}, {time.Hour, 1}, {0, 0}, {noticeableSuspension / 2, 0}, {noticeableSuspension / 2, 1}} {
			machine.suspended.Add(int64(step.suspension))
			time.Sleep(turnEvery)
			synctest.Wait()
			for _, wake := range []chan struct{}{first, second} {
				if len(wake) != step.wakes {
					t.Fatalf("step %d, suspended for %v: %d wake-ups, want %d", i, step.suspension, len(wake), step.wakes)
				}
				if step.wakes > 0 {
					<-wake
				}
			}
		}
	})
}
