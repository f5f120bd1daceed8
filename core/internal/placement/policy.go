// Package placement is the policy for pooled shards, which are those for which workers campaign only by kind or labels. It owns
// their conditions, durations and thresholds. The registry supplies the facts (facts.go), and compares the workers that the policy admits.
//
// Each rule of docs/build/placement.md has a file with its number and name:
//
//  1. Trial: a worker gets two shards until it has opened one.
//  2. Vacancies and shutdowns: they go to the most trusted workers, and back to former owners.
//  3. Limit: no worker gets over twice its fair share.
//  4. Moves: a worker loads as many shards as it has open.
//  5. Slow loads: when rebalancing may take a shard that is not open yet.
//  6. Pauses: a worker that fails gets nothing for a while.
//  7. Failed shards: their retries are paced.
//  8. Starts: the first worker does not get every shard.
//
// The registry asks four questions:
//
//   - Who may take this shard? An election asks [Pool.Skips], then [Pool.Overloads], then [Worker.LeavesToOthers].
//   - May this move start? [Worker.Admits] answers for the successor, and [Worker.KeepsLoading] and [Pool.Surplus] for the leader.
//   - When is the next try? [Process.PauseLeft] answers for a worker, and [RetryAfter] for a shard.
//   - Why not? [Worker.HeldBack] answers operators.
//
// The registrar also asks [MovesPerRound] how fast to rebalance.
//
// Durations come from the wall times in the log. That is harmless, because they decide where a shard goes, and not whether it is
// safe to move it. Registry.Apply calls this package, so a released answer must never change. Protocols 7 and 8 admit workers by
// their own frozen code, but record failures, former owners and the deadline of a start as this package says.
package placement

// Move says why a shard would leave a live leader.
type Move uint8

// The kinds of moves. Automatic rebalancing passes through the first three in order.
const (
	Planned    Move = iota // the move stays in the plan, and may have to wait
	Proposed               // the registrar proposes it now
	Committed              // its entry is applied; a shutdown or a failover may have used the room meanwhile
	Manual                 // an operator's rebalancing, which takes no steps
	Rescue                 // the shard is taken from a hung worker; see [Pool.Patience]
	Assignment             // a coordinator has assigned the shard
	Drain                  // the leader is drained without a deadline
	Shutdown               // the leader's process stops
)

// Admits reports whether a move to the worker may start. Otherwise the leader keeps the shard for now.
func (w *Worker) Admits(m Move) bool {
	switch m {
	case Planned:
		return !w.blocked()
	case Committed:
		return !w.onTrial() || w.step() > 0
	case Manual:
		return w.standing(Shard{Led: true}) == ready
	case Rescue:
		return !w.onTrial()
	case Assignment:
		return w.takesAssigned()
	case Drain:
		return w.takesDrained()
	case Shutdown:
		return w.mayPrepare()
	default:
		return w.hasRoom()
	}
}

// Reason says what limits the shards that a worker gets.
type Reason string

// The reasons are those that operators see.
const (
	Opening Reason = "opening" // it must first open the shards that it has been given
	Stalled Reason = "stalled" // the same, and one has taken [core.SlowOpening] or more
	Failing Reason = "failing" // it is paused
	Queued  Reason = "queued"  // it has just started
)

// HeldBack says why a worker's reports admit no further shard. It is empty if they admit one, or if the worker reports nothing.
func (w *Worker) HeldBack() Reason {
	switch {
	case !w.Reports, w.hasRoom():
		return ""
	case w.PauseLeft() > 0: // rule 6
		return Failing
	case w.isSuspect(), w.AwaitsOwn && w.step() > 0: // rule 8
		return Queued
	case w.stalled(): // rule 5
		return Stalled
	}
	return Opening // rules 1 and 4
}
