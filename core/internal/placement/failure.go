package placement

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// A worker fails if it gives a shard up unopened, or dies with shards soon after its start. It is then paused, for twice as
// long after each failure. A restart inherits the failures.

const (
	firstPause = 4 * time.Second
	// MaxFailures is the count at which the pause stops growing, at 256 s.
	MaxFailures = 7
	// forgivenAfter is how long a worker must do well before its failures are forgotten.
	forgivenAfter = time.Minute
	// RestartWithin is how long the failures of an ended session wait for the next one.
	RestartWithin = 15 * time.Minute
	// SuspectWithin is how long after a death on probation the member's new processes are suspects.
	SuspectWithin = time.Minute
)

// PauseAfter returns the pause that follows a number of failures.
func PauseAfter(failures uint32) time.Duration {
	if failures == 0 {
		return 0
	}
	return firstPause << (min(failures, MaxFailures) - 1)
}

// Paused reports whether the pause after a counted failure is running.
func (p *Process) Paused() bool { return p.SinceFailure < PauseAfter(p.Failures) }

// Retries reports whether the process has opened no shard since it failed.
func (p *Process) Retries() bool { return p.Failures > 0 && p.SlowestLoad == 0 }

// Failing is like [Process.Retries], but a shard that was on its way and opens during the pause does not end it.
func (p *Process) Failing() bool { return p.Retries() || p.Paused() }

// Suspect reports whether the process may be a worker that keeps dying under new names.
func (p *Process) Suspect() bool { return p.FollowsEarlyDeath && p.Age < core.Probation }

// Excused reports whether a worker's failure at a shard that has failed before is put down to the shard.
func (w *Worker) Excused() bool { return !w.Retries() || w.Open > 0 }

// NextFailure returns the count after another failure. counts is false during a pause, because the shards of one step fail together.
func (p *Process) NextFailure() (n uint32, counts bool) {
	if !p.Retries() && p.SinceFailure >= PauseAfter(p.Failures)+forgivenAfter {
		return 1, true
	}
	return p.Failures + 1, !p.Paused()
}

// FailuresOfRestart returns the count with which the next process starts. This one has ended, calm after it joined or last failed.
func (p *Process) FailuresOfRestart(orderly bool, calm time.Duration) uint32 {
	tried := p.Shards+p.Preparing > 0 || p.SlowestLoad != 0
	switch {
	case p.Shards > 0 && p.SlowestLoad == 0 && calm >= forgivenAfter && !orderly: // it has hung until it was killed
		return p.Failures + 1
	case orderly && p.Age >= core.Probation, !tried && calm >= forgivenAfter, calm >= PauseAfter(p.Failures)+forgivenAfter:
		return 0
	case !tried:
		return p.Failures
	}
	n := p.Failures + 1
	for n > 1 && n < MaxFailures && PauseAfter(n) <= calm { // it must outlive its last life before it is tried again
		n++
	}
	return n
}

// DiedOnProbation reports whether a process whose session has just expired died soon after its start.
func (p *Process) DiedOnProbation() bool { return p.Age < core.Probation+p.TTL }

// MayRestartAs reports whether a newer process, of any name, joined while the lease of this one ran out.
func (p *Process) MayRestartAs(resumed bool, age time.Duration) bool { return !resumed && age < p.TTL }

// RestartedAs is like [Process.MayRestartAs] for a process with the same name, and allows for a late expiry.
func (p *Process) RestartedAs(next *Process) bool { return !next.Resumed && next.Age < 2*p.TTL }

// BlamesLapse reports whether the second late renewal in a row is the fault of the shard's leader.
// If over a third of the workers are unresponsive, or have lapsed since a minute before the first, the fault is the cluster's.
func (p *Pool) BlamesLapse(sinceFirst time.Duration, open bool, unresponsive int) bool {
	if open && sinceFirst >= forgivenAfter {
		return false
	}
	n := p.Workers.Len()
	left := (n+unresponsive+2)/3 - unresponsive
	for i := 0; i < n && left >= 0; i++ {
		if w := p.Workers.At(i); w.SinceLapse-forgivenAfter < sinceFirst || w.Resumed && w.Age-forgivenAfter < sinceFirst {
			left--
		}
	}
	return left >= 0
}
