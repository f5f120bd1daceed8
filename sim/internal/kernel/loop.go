// Package kernel provides virtual time, seeded randomness, processes, clocks and a faulty network. It knows nothing
// about leader election, so no feature or property of the service belongs here.
//
// Everything that happens is an event in a heap, ordered by time and then by creation. Every process is a coroutine
// that blocks only in virtual time. A run therefore depends only on its seed, and never waits in real time.
package kernel

import (
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// Loop runs the events of one simulation in order.
type Loop struct {
	Now    int64 // true time, in nanoseconds
	Over   bool  // no further event runs
	Digest Digest
	// Steps counts the events that have begun. Another goroutine may read it.
	Steps atomic.Uint64

	seed    uint64
	events  eventHeap
	order   uint64
	watcher Watcher
}

// Watcher is told when a process fails.
type Watcher interface {
	// CrashedAtPort reports a crash that [Process.CrashAfter] scheduled.
	CrashedAtPort(p *Process)
	// Spun reports a process that took [MaxTurns] turns within [SpinWindow].
	Spun(p *Process)
	// Panicked reports a process that ended by a panic.
	Panicked(p *Process, what, stack string)
}

// NewLoop returns a loop at time 0.
func NewLoop(seed uint64, w Watcher) *Loop { return &Loop{seed: seed, watcher: w} }

// At runs f at an instant of true time.
func (l *Loop) At(t int64, f func()) {
	l.order++
	l.events.push(event{at: t, order: l.order, run: f})
}

// After runs f after d.
func (l *Loop) After(d time.Duration, f func()) { l.At(l.Now+int64(d), f) }

// Step runs the next event. There must be one.
func (l *Loop) Step() {
	e := l.events.pop()
	l.Now = e.at
	l.Steps.Add(1)
	e.run()
}

// RunTo runs events until an instant, or until the run is over.
func (l *Loop) RunTo(end int64) {
	for len(l.events) > 0 && l.events[0].at <= end && !l.Over {
		l.Step()
	}
	if !l.Over {
		l.Now = end
	}
}

// Source returns the random source of one concern, so that draws for one concern do not shift the others.
func (l *Loop) Source(concern string) *rand.Rand {
	h := uint64(14695981039346656037)
	for i := 0; i < len(concern); i++ {
		h = (h ^ uint64(concern[i])) * 1099511628211
	}
	return rand.New(rand.NewPCG(l.seed, h))
}
