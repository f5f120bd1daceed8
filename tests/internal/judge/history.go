// Package judge checks what the callers of locks and jobs saw in a run of
// TestFaults, and knows nothing about sessions or requests.
package judge

import (
	"fmt"
	"time"
)

// A Time is a reading of a [Clock], so the difference of two leaves out the machine's stalls.
type Time = time.Duration

// Never is the time of an event that did not happen. It is later than every other time.
const Never Time = 1 << 60

// A History is what happened in one registry.
type History struct {
	Calls  []Call
	Faults []Fault
	Keys   []Key // as the registry lists them afterwards
	End    Time
}

// A Call is one call of a lock or a job.
type Call struct {
	ID        int
	Process   string
	Scope     string
	Key       string // empty for a lock
	Attempts  int    // 0 means no limit
	NoWait    bool
	Durable   bool          // its lease outlasts every outage of the test
	Command   bool          // its function is a process, which can be stopped before its first instruction
	Signalled bool          // a signal cancels it, which can strike just before the function's first instruction
	TimedOut  bool          // Due is a timeout that ends only its wait, and not a cancellation
	Completes bool          // its function ignores a stop in a way that must still count as a success
	TTL       time.Duration // of its lease, if the caller chose one
	RoundTrip time.Duration // to the registry, if that is far away
	SlowStart time.Duration // how much time the machine lost while a new process may not have started its timer
	Stalled   time.Duration // how much time the machine lost in the last second of the call

	Called   Time
	Due      Time // its deadline or cancellation
	Began    Time // of its function
	Ended    Time // of its function
	Returned Time
	Exited   Time // its process ended by itself
	Killed   Time // its process was killed

	Result  string // of the function: [Succeeded], [Stopped] or "failed"
	Outcome string // of the call: [Ran], [Skipped], [Exhausted] or an error
}

// Results of a function, and outcomes of a call.
const (
	Succeeded   = "succeeded"
	Stopped     = "stopped"     // the client told the function to stop
	Ran         = "ran"         // omnirelay run also reports a skipped key in this way
	Skipped     = "skipped"     // the key had succeeded
	Exhausted   = "exhausted"   // the key had no attempts left
	Unavailable = "unavailable" // omnirelay run has timed out, and knows of no other leader
)

// A Key is the registry's record of a job's key.
type Key struct {
	Scope, Key, State string
	Attempts          int
}

// A Fault is something that the test, or the machine, did to the registry.
type Fault struct {
	Kind     Kind
	From, To Time
	Scope    string // empty for all scopes
}

// A Kind says what a fault does to calls.
type Kind string

// The kinds of faults.
const (
	Down       Kind = "down"        // no request arrives before it is over
	Silent     Kind = "silent"      // requests may take effect, but get no answer
	Forgotten  Kind = "forgotten"   // like Silent, but only on the existing connections, so no lease may lapse
	LostWrites Kind = "lost writes" // the registry later forgets this time
	Overload   Kind = "overload"    // the machine is so slow that an ordinary lease may lapse
	Pause      Kind = "pause"       // the holder of the scope is frozen, so its lease may lapse
	Cordon     Kind = "cordon"      // nobody is elected
	Drain      Kind = "drain"       // nobody is elected, and functions are stopped
)

// span is a closed interval of time.
type span struct{ from, to Time }

func (s span) overlaps(o span) bool { return s.from <= o.to && o.from <= s.to }

// life is the time for which a call was open.
func (h History) life(c Call) span { return span{c.Called, min(c.Returned, c.Killed, c.Exited, h.End)} }

// wait is the part of a call's life before its function.
func (h History) wait(c Call) span { return span{c.Called, min(c.Began, h.life(c).to)} }

// Overtime returns by how much a call may outlast its timeout while the registry is healthy.
func (c Call) Overtime() time.Duration { return min(prompt+c.travel(), overtime+jitter) }

// travel is how much the distance may add to a call.
func (c Call) travel() time.Duration { return maxTrips * c.RoundTrip }

func (c Call) String() string {
	text := fmt.Sprintf("call %d of %s, scope %s, key %q:", c.ID, c.Process, c.Scope, c.Key)
	names := []string{"called", "due", "began", c.Result, "returned", "exited", "killed"}
	for i, at := range []Time{c.Called, c.Due, c.Began, c.Ended, c.Returned, c.Exited, c.Killed} {
		if at != Never {
			text += fmt.Sprintf(" %s %.3f", names[i], at.Seconds())
		}
	}
	return fmt.Sprintf("%s %q", text, c.Outcome)
}
