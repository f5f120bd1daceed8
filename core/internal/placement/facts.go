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
	// PrepareTimeout is how long one preparation may take.
	PrepareTimeout time.Duration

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

// Age returns the age of a process that joined d ago by the wall clock. A clock that is behind prolongs its steps by at most a second.
func Age(d time.Duration) time.Duration {
	if d <= -time.Second {
		return Never
	}
	return max(d, 0)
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
	// Receives means that the shard is already being handed over to it, and PreparesNow that it is still preparing for that.
	Receives, PreparesNow bool

	// These count its shards of the same set.
	Open, Opening, Incoming int
	OpeningFor              time.Duration // the longest load that is running
	// Served counts the shards that it has led for [ServedAfter]. It is read only if [Process.StepsByAge].
	Served int
}

func (w *Worker) pending() int { return w.Opening + w.Incoming }

// Shard holds the facts about the shard that is being placed.
type Shard struct {
	SetSize     int  // the shards of its set
	Led         bool // its leader keeps it until a successor has prepared
	CanWait     bool // its leader is drained without a deadline
	OwnerAbsent bool // it is vacant, and its former owner is not back yet
	ColdStart   bool // it may still wait for more candidates
	Failed      bool // a load has failed, and none has succeeded since
	Retry       bool // it has waited for this try; see [RetryAfter]
}

// Workers lists the responsive candidates of a shard, in any order. Most questions read only a few of them.
type Workers interface {
	Len() int
	At(i int) Worker
	// Grade returns the result of [Worker.Grade] for the pool's shard, which is s.
	Grade(i int, s *Shard) Grade
	// Able reports whether the registry could give the shard to a worker.
	Able(i int) bool
	// Weight is the sum of their weights.
	Weight() int
}

// Pool answers questions about one shard at one moment. The facts must not change while it is used.
type Pool struct {
	Shard   Shard
	Workers Workers

	counted, fewOnTrial bool
	ranked              bool
	best                rank
}
