package placement

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// Rule 6, pauses. A worker fails if it gives a shard up unopened, or dies with shards soon after its start. It is then paused, for
// twice as long after each failure. A restart inherits the failures.

const (
	firstPause = 4 * time.Second
	// MaxFailures is the count at which the pause stops growing, at 256 s.
	MaxFailures = 7
	// forgivenAfter is how long a worker must do well before its failures are forgotten.
	forgivenAfter = time.Minute
	// RestartWithin is how long the failures of an ended session wait for the next one.
	RestartWithin = 15 * time.Minute
)

// pauseAfter returns the pause that follows a number of failures.
func pauseAfter(failures uint32) time.Duration {
	if failures == 0 {
		return 0
	}
	return firstPause << (min(failures, MaxFailures) - 1)
}

// paused reports whether the pause after a counted failure is running.
func (p *Process) paused() bool { return p.SinceFailure < pauseAfter(p.Failures) }

// PauseLeft returns how long no shard moves to a process. A failed Prepare costs no call, so its pause does not grow.
func (p *Process) PauseLeft() time.Duration {
	return max(0, pauseAfter(p.Failures)-p.SinceFailure, firstPause-p.SinceFailedPrepare)
}

// NextTry returns when a process that keeps failing gets shards again, for operators. It is 0 for any other process.
func (p *Process) NextTry() time.Duration {
	switch {
	case p.FailedPrepares > 1 && p.SinceFailedPrepare < firstPause+p.PrepareTimeout: // the report must last while it tries again
		return max(p.PauseLeft(), time.Second)
	case p.Failures > 1 && p.paused():
		return p.PauseLeft()
	}
	return 0
}

// retries reports whether the process has opened no shard since it failed.
func (p *Process) retries() bool { return p.Failures > 0 && p.SlowestLoad == 0 }

// Failing is like retries, but a shard that was on its way and opens during the pause does not end it.
func (p *Process) Failing() bool { return p.retries() || p.paused() }

// NextFailure returns the count after another failure. counts is false during a pause, because the shards of one step fail together.
func (p *Process) NextFailure() (n uint32, counts bool) {
	if !p.retries() && p.SinceFailure >= pauseAfter(p.Failures)+forgivenAfter {
		return 1, true
	}
	return p.Failures + 1, !p.paused()
}

// FailuresOfRestart returns the count with which the next process starts. This one has ended, calm after it joined or last failed.
func (p *Process) FailuresOfRestart(orderly bool, calm time.Duration) uint32 {
	tried := p.Shards+p.Preparing > 0 || p.SlowestLoad != 0
	hungUntilKilled := p.Shards > 0 && p.SlowestLoad == 0 && calm >= forgivenAfter && !orderly
	stoppedNormally := orderly && p.Age >= core.Probation
	longIdle := !tried && calm >= forgivenAfter
	switch {
	case hungUntilKilled:
		return p.Failures + 1
	case stoppedNormally, longIdle, calm >= pauseAfter(p.Failures)+forgivenAfter:
		return 0
	case !tried:
		return p.Failures
	}
	n := p.Failures + 1
	for n > 1 && n < MaxFailures && pauseAfter(n) <= calm { // it must outlive its last life before it is tried again
		n++
	}
	return n
}

// RestartedAs is like [Process.MayRestartAs] for a process with the same name, and allows for a late expiry.
func (p *Process) RestartedAs(next *Process) bool { return !next.Resumed && next.Age < 2*p.TTL }
