package placement

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// While all candidates of a vacant shard are new, more are probably starting, and the first must not get every shard. The shard
// then waits, but has one deadline, which no candidate that comes or goes can move.

const (
	// FirstStep is how many shards of a set move to a worker before it has served one.
	FirstStep = 2
	// firstVacancies is how many shards a process takes in the first second of a cold start. It doubles every second.
	firstVacancies = 8
	// ExpiryCredit shortens the wait of a shard that has already waited for its leader's lease.
	ExpiryCredit = time.Second
	// deadlineLasts is how long a missed deadline stays. After that the shard has long had no candidate, and may wait again.
	deadlineLasts = 30 * time.Second
	// ServedAfter is how long a process that reports nothing must lead a shard before that enlarges its next step.
	ServedAfter = 1500 * time.Millisecond
	// provenShards is the number of shards that ends the probation of such a process early.
	provenShards = 32
)

// Age returns the age of a process that joined d ago by the wall clock. A clock that is behind prolongs its steps by at most a second.
func Age(d time.Duration) time.Duration {
	if d <= -time.Second {
		return Never
	}
	return max(d, 0)
}

// Starting reports whether a process has joined so recently that others may follow.
func Starting(age time.Duration, node bool) bool { return age < core.ColdStart && !node }

// HasDeadline reports whether a wait that began some time ago still counts.
func HasDeadline(waited time.Duration) bool { return waited.Abs() < deadlineLasts }

// Overdue reports whether a vacant shard must not wait for more candidates any longer.
func Overdue(waited time.Duration) bool { return HasDeadline(waited) && Age(waited) >= core.ColdStart }

// LeavesToOthers reports whether a worker that has won a shard leaves it vacant, if the shard may still wait. room is how many
// more shards its step allows.
func (w *Worker) LeavesToOthers(ownerAbsent bool, room int) bool {
	if !Starting(w.Age, w.Node) || w.Resumed && w.Owner {
		return false
	}
	expected := ownerAbsent && (w.Regained > 0 || w.Resumed) // if one former owner is back, the others are probably on their way
	earned := !w.Reports || w.pending() < firstVacancies || room > 0
	return expected || !earned || w.Shards >= firstVacancies<<(w.Age/time.Second)
}

// StepsByAge reports whether a process that reports nothing still gets its shards in steps.
func (p *Process) StepsByAge() bool {
	return p.Shards < provenShards && p.Age < core.Probation && !p.Node
}

// StepByAge returns how many more shards may begin to move to a worker that reports nothing: as many as it has served.
func (w *Worker) StepByAge() int {
	if !w.StepsByAge() {
		return core.MaxLeads
	}
	return w.Served + max(w.Served, FirstStep) - w.Shards - w.Arriving
}

// RoomToPrepare returns for how many more shards a process may be asked to prepare.
func (p *Process) RoomToPrepare() int {
	if !p.Prepares {
		return core.MaxLeads
	}
	return max(core.MaxAssignedPrepares, p.Shards/4) - p.Preparing
}
