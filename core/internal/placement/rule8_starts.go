package placement

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// Rule 8, starts. While all candidates of a vacant shard are new, more are probably starting, and the first must not get every
// shard. The shard then waits, but has one deadline, which no candidate that comes or goes can move.

const (
	// firstVacancies is how many shards a process takes in the first second of a cold start. It doubles every second.
	firstVacancies = 8
	// ExpiryCredit shortens the wait of a shard that has already waited for its leader's lease.
	ExpiryCredit = time.Second
	// deadlineLasts is how long a missed deadline stays. After that the shard has long had no candidate, and may wait again.
	deadlineLasts = 30 * time.Second
	// SuspectWithin is how long after a death on probation the member's new processes are suspects.
	SuspectWithin = time.Minute
)

// Starting reports whether a process has joined so recently that others may follow.
func Starting(age time.Duration, node bool) bool { return age < core.ColdStart && !node }

// HasDeadline reports whether a wait that began some time ago still counts.
func HasDeadline(waited time.Duration) bool { return waited.Abs() < deadlineLasts }

// Overdue reports whether a vacant shard must not wait for more candidates any longer.
func Overdue(waited time.Duration) bool { return HasDeadline(waited) && Age(waited) >= core.ColdStart }

// LeavesToOthers reports whether a worker that has won a shard leaves it vacant, if the shard may still wait.
func (w *Worker) LeavesToOthers(ownerAbsent bool) bool {
	if !Starting(w.Age, w.Node) || w.Resumed && w.Owner {
		return false
	}
	expected := ownerAbsent && (w.Regained > 0 || w.Resumed) // if one former owner is back, the others are probably on their way
	earned := !w.Reports || w.pending() < firstVacancies || w.step() > 0
	return expected || !earned || w.Shards >= firstVacancies<<(w.Age/time.Second)
}

// Succeeds reports whether a process is taken for the restart of an earlier one with its name, which is about to expire.
// Otherwise two live processes share that name.
func (p *Process) Succeeds(earlierTTL time.Duration, earlierResponds bool) bool {
	return !earlierResponds || p.Age < earlierTTL && !p.Node
}

// DiedOnProbation reports whether a process whose session has just expired died soon after its start.
func (p *Process) DiedOnProbation() bool { return p.Age < core.Probation+p.TTL }

// MayRestartAs reports whether a newer process, of any name, joined while the lease of this one ran out.
func (p *Process) MayRestartAs(resumed bool, age time.Duration) bool { return !resumed && age < p.TTL }

// isSuspect reports whether the process may be a worker that keeps dying under new names.
func (p *Process) isSuspect() bool { return p.FollowsEarlyDeath && p.Age < core.Probation }
