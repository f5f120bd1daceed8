package tables

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// A key is either named, or it names a period of a schedule. Periods are ordered: once a caller waits for a period or
// has begun it, the earlier ones of that schedule never begin. A schedule therefore needs only its latest keys, while
// every named key has to be remembered.
//
// Schedules share no keys with each other. A named key counts for every schedule and the other way round, because
// protocol 4 recorded all keys as named ones.

// clockSlack is how far a caller's clock may be ahead of the registrar's. A period that was recorded earlier than that
// before its start supersedes nothing, so that one wrong clock cannot stop a job until its date arrives.
const clockSlack = time.Minute

const (
	// KeptKeys is how many keys a schedule keeps, and how many a history keeps when it is shortened to make room.
	KeptKeys = 8
	// JobGrowth is an upper bound for what one command adds to the size of a job.
	JobGrowth = 2 << 10
)

// JobHistory holds the keys of one job at some revision. Later entries do not change it.
type JobHistory struct {
	Job     *logpb.Job // nil if there is none
	horizon uint64
	// ReachedS is the latest start, in Unix seconds, of a period that has begun by the reader's clock. 0: all have.
	ReachedS int64
}

// HistoryOf returns the history of a job without its horizon, so [JobHistory.Verdict] never returns [core.KeyUncertain].
func HistoryOf(job *logpb.Job) JobHistory { return JobHistory{Job: job} }

// JobHistory returns the history of a scope's job, which may be empty.
func (g *Tables) JobHistory(scope string) JobHistory {
	if job := g.Jobs.Get(scope); job != nil {
		return JobHistory{Job: job, horizon: job.Horizon}
	}
	return JobHistory{horizon: g.State.JobHorizon}
}

// JobHistoryAt returns the history that an entry with this wall time sees. In direct mode, a period supersedes others only for the
// copies whose clocks have reached it.
func (g *Tables) JobHistoryAt(scope string, wallNs int64) JobHistory {
	h := g.JobHistory(scope)
	h.ReachedS = g.ReachedAt(wallNs)
	return h
}

// ReachedAt returns [JobHistory.ReachedS] for an entry with this wall time.
func (g *Tables) ReachedAt(wallNs int64) int64 {
	if g.State.ClusterId != core.DirectCluster || !g.Follows(rule.OwnDates) {
		return 0
	}
	return int64(UnixSeconds(wallNs)) + int64(clockSlack/time.Second)
}

// Verdict returns [core.KeyDue] if the key of b has to run or is running, and otherwise the reason why it must not begin.
func (h JobHistory) Verdict(b *logpb.BeginRun) string {
	own := h.Find(b.Key, b.Period)
	switch {
	case h.completed(b.Key, b.Period):
		return core.KeyCompleted
	case b.Period != nil && (StartsBefore(b.Period, h.CurrentPeriod(b.Period.Schedule)) || h.mayHaveDropped(b.Period)):
		return core.KeySuperseded
	case b.MaxAttempts > 0 && own.GetAttempts() >= b.MaxAttempts && own.Result != logpb.Run_RESULT_RUNNING:
		return core.KeyExhausted
	case own == nil && b.Since > 0 && b.Since < h.horizon:
		return core.KeyUncertain
	}
	return core.KeyDue
}

// Find returns the stored key with this name in the period's schedule, or nil. A nil period finds a named key.
func (h JobHistory) Find(key string, period *logpb.Period) *logpb.JobKey {
	for _, k := range slices.Backward(h.Job.GetKeys()) {
		if IsKey(k, key, period) {
			return k
		}
	}
	return nil
}

// NewestKey returns the key of a schedule that changed last among those that wanted accepts, or nil.
func (h JobHistory) NewestKey(schedule string, wanted func(*logpb.JobKey) bool) *logpb.JobKey {
	for _, k := range slices.Backward(h.Job.GetKeys()) {
		if k.Period.GetSchedule() == schedule && wanted(k) {
			return k
		}
	}
	return nil
}

func (h JobHistory) completed(key string, period *logpb.Period) bool {
	return slices.Contains(h.Job.GetCompleted(), key) || slices.ContainsFunc(h.Job.GetKeys(), func(k *logpb.JobKey) bool {
		return k.Key == key && KeySucceeded(k) && (k.Period == nil || period == nil || k.Period.Schedule == period.Schedule)
	})
}

// CurrentPeriod returns the period that supersedes the earlier ones of a schedule, or nil.
func (h JobHistory) CurrentPeriod(schedule string) (current *logpb.Period) {
	for _, k := range h.Job.GetKeys() {
		if k.Period.GetSchedule() != schedule || !BeganWhenRecorded(k) || h.ReachedS != 0 && k.Period.StartS > h.ReachedS {
			continue
		}
		if current == nil || StartsBefore(current, k.Period) {
			current = k.Period
		}
	}
	return current
}

// mayHaveDropped reports whether a period is older than all that are left of a schedule whose earlier keys may be gone. This
// stops a host whose date is behind, for which the later periods have not begun.
func (h JobHistory) mayHaveDropped(p *logpb.Period) bool {
	later := 0
	for _, k := range h.Job.GetKeys() {
		if k.Period.GetSchedule() != p.Schedule || !BeganWhenRecorded(k) {
			continue
		}
		if !StartsBefore(p, k.Period) {
			return false
		}
		later++
	}
	return later >= KeptKeys-1 || later > 0 && h.Job.ThinnedAt != 0
}

// Schedules lists the schedules that have keys, in the order of their oldest keys.
func (h JobHistory) Schedules() (all []string) {
	for _, k := range h.Job.GetKeys() {
		if k.Period != nil && !slices.Contains(all, k.Period.Schedule) {
			all = append(all, k.Period.Schedule)
		}
	}
	return all
}

// IsKey reports whether k has this name and belongs to the period's schedule.
func IsKey(k *logpb.JobKey, key string, period *logpb.Period) bool {
	return k.Key == key && k.Period.GetSchedule() == period.GetSchedule()
}

func KeySucceeded(k *logpb.JobKey) bool { return k.GetResult() == logpb.Run_RESULT_SUCCEEDED }

// BeganWhenRecorded reports whether a key names a period that had begun when it was recorded.
func BeganWhenRecorded(k *logpb.JobKey) bool {
	return k.Period != nil && k.Period.StartS <= k.WallS+int64(clockSlack/time.Second)
}

// StartsBefore reports whether period a starts before b, which may be nil.
func StartsBefore(a, b *logpb.Period) bool {
	return b != nil && cmp.Or(cmp.Compare(a.StartS, b.StartS), cmp.Compare(a.StartNs, b.StartNs)) < 0
}

func HasResult(k *logpb.JobKey) bool { return k.Result != logpb.Run_RESULT_UNSPECIFIED }

// HasBegun reports whether a key, which may be nil, shows that its schedule has had a run.
func HasBegun(k *logpb.JobKey) bool { return k != nil && (HasResult(k) || k.FirstUnstarted) }

// LastKeys returns a copy of the last n keys.
func LastKeys(keys []string, n int) []string { return slices.Clone(keys[max(0, len(keys)-n):]) }
