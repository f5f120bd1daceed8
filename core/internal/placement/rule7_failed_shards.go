package placement

import "time"

// Rule 7, failed shards. When a service's database is down, every load fails. The registry then paces the tries of each shard, so
// that their rate does not grow with the number of workers.

const (
	firstRetry = 250 * time.Millisecond
	// Up to promptShards failed shards of a set wait at most promptRetry each. More wait longer in proportion, up to slowestRetry.
	promptShards = 256
	promptRetry  = 4 * time.Second
	slowestRetry = 30 * time.Second
	// MaxRetries is the count at which the wait has stopped growing.
	MaxRetries = 8
)

// Blamed reports whether a failed load counts against the worker. If the shard has failed before, it is usually the cause.
func (w *Worker) Blamed(failedBefore bool) bool {
	opensNothing := w.retries() && w.Open == 0
	return !failedBefore || opensNothing
}

// RetriesAtOnce reports whether a shard whose load has just failed at a worker need not wait, because a better one can take it.
func (p *Pool) RetriesAtOnce(failed *Worker) bool { return p.distrusts(failed) }

// RetryAfter returns how long a shard stays vacant before its nth retry, while a number of shards of its set have failed.
func RetryAfter(n uint32, failed int) time.Duration {
	limit := min(promptRetry*time.Duration(max(failed, promptShards))/promptShards, slowestRetry)
	return min(firstRetry<<(min(max(n, 1), MaxRetries)-1), limit)
}

// sharesRetries reports whether a failed worker takes part in a shard's retries, because the fault is probably not its own.
func (w *Worker) sharesRetries(s Shard) bool { return s.Retry && (w.Open > 0 || w.lastLoadFailed()) }

func (p *Process) lastLoadFailed() bool { return p.SinceFailedLoad < forgivenAfter }
