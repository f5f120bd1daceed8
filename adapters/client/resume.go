package client

import (
	"sync"
	"time"

	"github.com/omnirelay/leadership/internal/system/clock"
)

// noticeableSuspension is the least time by which timers must have fallen behind the lease clock to wake the clients.
const noticeableSuspension = 10 * time.Millisecond

// resumeWatcher wakes clients when the machine resumes from a suspension, which their timers have not counted. With one
// watcher per process, thousands of idle clients with long leases need not each poll the clock.
type resumeWatcher struct {
	clock clock.Source

	mu    sync.Mutex
	wakes map[chan struct{}]struct{}
	stop  chan struct{} // closed when the last client leaves
}

var machineResumes = &resumeWatcher{clock: &clock.Clock{}}

// notify signals wake within turnEvery of each resumption, until the caller calls cancel.
func (w *resumeWatcher) notify(wake chan struct{}) (cancel func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.wakes) == 0 {
		w.wakes, w.stop = map[chan struct{}]struct{}{}, make(chan struct{})
		go w.watch(w.lagMeter(), w.stop)
	}
	w.wakes[wake] = struct{}{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if delete(w.wakes, wake); len(w.wakes) == 0 {
			close(w.stop)
		}
	}
}

// lagMeter returns a function that measures how far timers have fallen behind the lease clock since this call.
func (w *resumeWatcher) lagMeter() func() time.Duration {
	lease, timers := w.clock.Now(), time.Now()
	return func() time.Duration {
		counted := time.Since(timers) // read first, so that a delay between the readings cannot hide a lag
		return w.clock.Now().Sub(lease) - counted
	}
}

func (w *resumeWatcher) watch(lag func() time.Duration, stop <-chan struct{}) {
	tick := time.NewTicker(turnEvery)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
		}
		// A time daemon may make timers run fast. That lead must not hide a later suspension.
		if lag().Abs() < noticeableSuspension {
			continue
		}
		lag = w.lagMeter()
		w.mu.Lock()
		for wake := range w.wakes {
			signal(wake)
		}
		w.mu.Unlock()
	}
}
