package placement

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// When a service's database is down, every load fails. The registry then paces the tries of each shard, so that their rate does
// not grow with the number of workers.

const (
	firstRetry = 250 * time.Millisecond
	// Up to promptShards failed shards of a set wait at most promptRetry each. More wait longer in proportion, up to slowestRetry.
	promptShards = 256
	promptRetry  = 4 * time.Second
	slowestRetry = 30 * time.Second
	// MaxRetries is the count at which the wait has stopped growing.
	MaxRetries = 8
)

// RetryAfter returns how long a shard stays vacant before its nth retry, while a number of shards of its set have failed.
func RetryAfter(n uint32, failed int) time.Duration {
	limit := min(promptRetry*time.Duration(max(failed, promptShards))/promptShards, slowestRetry)
	return min(firstRetry<<(min(max(n, 1), MaxRetries)-1), limit)
}

// RetriesAtOnce reports whether a shard whose load has just failed at a worker need not wait, because a better one can take it.
func (p *Pool) RetriesAtOnce(failed *Worker) bool { return p.distrusts(failed) }

func (p *Process) lastLoadFailed() bool { return p.SinceFailedLoad < forgivenAfter }

// PauseLeft returns how long no shard moves to a process. A failed Prepare costs no call, so its pause does not grow.
func (p *Process) PauseLeft() time.Duration {
	return max(0, PauseAfter(p.Failures)-p.SinceFailure, firstPause-p.SinceFailedPrepare)
}

// NextTry returns when a process that keeps failing gets shards again, for operators. It is 0 for any other process.
func (p *Process) NextTry() time.Duration {
	switch {
	case p.FailedPrepares > 1 && p.SinceFailedPrepare < firstPause+core.MaxPrepare: // the report must last while it tries again
		return max(p.PauseLeft(), time.Second)
	case p.Failures > 1 && p.Paused():
		return p.PauseLeft()
	}
	return 0
}
