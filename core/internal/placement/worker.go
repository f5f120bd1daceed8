// Package placement is the policy for pooled shards: it says which workers may take a shard now, how many, and why not.
// docs/build/placement.md lists its rules. The registry supplies the facts, and ranks the workers that the policy admits.
//
// Durations come from the wall times in the log. That is harmless, because they decide where a shard goes, and not whether it is
// safe to move it. Registry.Apply calls this package, so a released answer must never change. Protocols 7 and 8 share
// failure.go, start.go and owner.go.
package placement

import (
	"math"
	"time"
)

// Never is the time since something that has not happened.
const Never time.Duration = math.MaxInt64

// Process holds the facts about one session of a process, across all its sets.
type Process struct {
	Age      time.Duration // since it began to campaign for shards
	TTL      time.Duration
	Weight   int
	Resumed  bool // it has lost an earlier session without restarting
	Node     bool // it is a node's own member, which does no work
	Prepares bool

	Shards    int // that it leads
	Arriving  int // shards that are being handed over to it
	Preparing int // scopes for which it is preparing
	Regained  int // shards that it leads as their former owner

	HasOpened   bool          // it has opened a shard at some time
	SlowestLoad time.Duration // since its last counted failure; 0 if it has opened no shard since
	Unprepared  bool          // it was asked to prepare, and has neither prepared nor opened a shard since

	Failures           uint32 // counted failures in a row
	SinceFailure       time.Duration
	FollowsEarlyDeath  bool          // it joined just after another process of its member died on probation
	SinceFailedLoad    time.Duration // counted or not; Never once it has opened a shard
	FailedPrepares     uint32        // in a row
	SinceFailedPrepare time.Duration
	SinceLapse         time.Duration // since it released a shard for a late renewal
}

// Worker is a process as a candidate for one shard.
type Worker struct {
	Process
	Reports bool // it says when it has opened the shard
	Owner   bool // it is the shard's former owner
	// WaitedInQueue means that it is the owner, and has been back from an outage while the shard was queued.
	WaitedInQueue bool
	// AwaitsOwn means that its earlier session still leads shards like this one; see [Process.Succeeds].
	AwaitsOwn bool
	// MayBeRestart means that it may be the restart of the leader that has just died; see [Process.MayRestartAs].
	MayBeRestart bool

	// These count its shards of the same set.
	Open, Opening, Incoming int
	OpeningFor              time.Duration // the longest load that is running
	// Served counts the shards that it has led for [ServedAfter]. It is read only if [Process.StepsByAge].
	Served int
}

func (w *Worker) pending() int { return w.Opening + w.Incoming }

// OnTrial reports whether the worker has yet to show that it can serve the shard. A former owner that has lost its shards only to
// an outage or a cordon has shown it.
func (w *Worker) OnTrial() bool {
	proven := w.Open > 0 || w.Owner && (w.Resumed || w.SlowestLoad != 0)
	return w.Reports && (!proven || w.Failing() || w.Suspect())
}
