package registry

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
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

// JobHistory is what the registry knew about the keys of one job at some revision. Later entries do not change it. Two
// values are equal if the history has not changed between them.
type JobHistory struct {
	job     *logpb.Job // nil if there is none
	horizon uint64
	// reachedS is the latest start, in Unix seconds, of a period that has begun by the reader's clock. 0: all have.
	reachedS int64
}

// JobHistory returns the history of a scope's job, which may be empty.
func (g *Registry) JobHistory(scope string) JobHistory {
	if job := g.jobs.get(scope); job != nil {
		return JobHistory{job: job, horizon: job.Horizon}
	}
	return JobHistory{horizon: g.state.JobHorizon}
}

// JobHistoryAt is like [Registry.JobHistory], but gives the verdicts that an entry with this wall time would get.
//
// In direct mode, each entry carries the clock of its own copy, so a period from a host with a wrong date looks timely. It
// therefore supersedes others only for the copies whose clocks have reached it.
func (g *Registry) JobHistoryAt(scope string, wallNs int64) JobHistory {
	h := g.JobHistory(scope)
	h.reachedS = g.reachedAt(wallNs)
	return h
}

func (g *Registry) reachedAt(wallNs int64) int64 {
	if g.state.ClusterId != core.DirectCluster || !g.follows(ownDates) {
		return 0
	}
	return int64(unixSeconds(wallNs)) + int64(clockSlack/time.Second)
}

// RetiredSince reports whether the kept records show that a scope was retired, with its job, after a revision.
func (g *Registry) RetiredSince(scope string, revision uint64) bool {
	for _, r := range slices.Backward(g.state.History) {
		if r.Revision <= revision {
			break
		}
		if r.Scope == scope && core.EventKind(r.Kind) == core.EventScopeRetired && r.Reason == core.ReasonScopeRetired {
			return true
		}
	}
	return false
}

// KeepsJobKeys reports whether the rules of protocol 5 for jobs are active.
func (g *Registry) KeepsJobKeys() bool { return g.follows(jobKeys) }

// Verdict returns [core.KeyDue] if the key of b has to run or is running, and otherwise the reason why it must not
// begin. It ignores the session and the fence of b.
func (h JobHistory) Verdict(b *logpb.BeginRun) string {
	own := h.find(b.Key, b.Period)
	switch {
	case h.completed(b.Key, b.Period):
		return core.KeyCompleted
	case b.Period != nil && (before(b.Period, h.currentPeriod(b.Period.Schedule)) || h.mayHaveDropped(b.Period)):
		return core.KeySuperseded
	case b.MaxAttempts > 0 && own.GetAttempts() >= b.MaxAttempts && own.Result != logpb.Run_RESULT_RUNNING:
		return core.KeyExhausted
	case own == nil && b.Since > 0 && b.Since < h.horizon:
		return core.KeyUncertain
	}
	return core.KeyDue
}

// Knows reports whether the history has a key in the schedule of period, which is nil for a named key.
func (h JobHistory) Knows(key string, period *logpb.Period) bool { return h.find(key, period) != nil }

// Running returns the run that is in progress, or nil. It must not be modified.
func (h JobHistory) Running() *logpb.Run {
	if running(h.job) {
		return h.job.LastRun
	}
	return nil
}

// Forgotten returns how many keys were forgotten to make room.
func (h JobHistory) Forgotten() uint64 { return h.job.GetForgotten() }

// Keys returns the latest n keys, oldest first. They must not be modified.
func (h JobHistory) Keys(n int) (keys []*logpb.JobKey) {
	recent := h.job.GetKeys()
	for _, key := range latest(h.job.GetCompleted(), max(0, n-len(recent))) {
		keys = append(keys, &logpb.JobKey{Key: key, Result: logpb.Run_RESULT_SUCCEEDED})
	}
	return append(keys, recent[max(0, len(recent)-n):]...)
}

func (h JobHistory) find(key string, period *logpb.Period) *logpb.JobKey {
	for _, k := range slices.Backward(h.job.GetKeys()) {
		if isKey(k, key, period) {
			return k
		}
	}
	return nil
}

func (h JobHistory) completed(key string, period *logpb.Period) bool {
	return slices.Contains(h.job.GetCompleted(), key) || slices.ContainsFunc(h.job.GetKeys(), func(k *logpb.JobKey) bool {
		return k.Key == key && succeeded(k) && (k.Period == nil || period == nil || k.Period.Schedule == period.Schedule)
	})
}

// currentPeriod returns the period that supersedes the earlier ones of a schedule, or nil.
func (h JobHistory) currentPeriod(schedule string) (current *logpb.Period) {
	for _, k := range h.job.GetKeys() {
		if k.Period.GetSchedule() != schedule || !timely(k) || h.reachedS != 0 && k.Period.StartS > h.reachedS {
			continue
		}
		if current == nil || before(current, k.Period) {
			current = k.Period
		}
	}
	return current
}

// mayHaveDropped reports whether a period is older than all that are left of a schedule whose earlier keys may be gone. This
// stops a host whose date is behind, for which the later periods have not begun.
func (h JobHistory) mayHaveDropped(p *logpb.Period) bool {
	later := 0
	for _, k := range h.job.GetKeys() {
		if k.Period.GetSchedule() != p.Schedule || !timely(k) {
			continue
		}
		if !before(p, k.Period) {
			return false
		}
		later++
	}
	return later >= keptKeys-1 || later > 0 && h.job.ThinnedAt != 0
}

// schedules lists the schedules that have keys, in the order of their oldest keys.
func (h JobHistory) schedules() (all []string) {
	for _, k := range h.job.GetKeys() {
		if k.Period != nil && !slices.Contains(all, k.Period.Schedule) {
			all = append(all, k.Period.Schedule)
		}
	}
	return all
}

func isKey(k *logpb.JobKey, key string, period *logpb.Period) bool {
	return k.Key == key && k.Period.GetSchedule() == period.GetSchedule()
}

func succeeded(k *logpb.JobKey) bool { return k.GetResult() == logpb.Run_RESULT_SUCCEEDED }

// timely reports whether a key names a period that had begun when it was recorded.
func timely(k *logpb.JobKey) bool {
	return k.Period != nil && k.Period.StartS <= k.WallS+int64(clockSlack/time.Second)
}

// before reports whether period a starts before b, which may be nil.
func before(a, b *logpb.Period) bool {
	return b != nil && cmp.Or(cmp.Compare(a.StartS, b.StartS), cmp.Compare(a.StartNs, b.StartNs)) < 0
}

// putKey makes k the newest key of a job, and stores the job, which must be the caller's own copy.
func (g *Registry) putKey(job *logpb.Job, k *logpb.JobKey) {
	k.Revision, k.WallS = g.state.Revision, int64(unixSeconds(g.entry.WallNs))
	job.Keys = append(without(job.Keys, func(old *logpb.JobKey) bool { return isKey(old, k.Key, k.Period) }), k)
	if k.Period != nil {
		g.dropPastPeriods(job, k.Period.Schedule, keptKeys-1)
	}
	if len(job.Completed)+len(job.Keys) > g.jobs.keys {
		g.shorten(job, g.jobs.keys/8*7)
	}
	g.jobs.put(job)
	g.history.shareWith(g.jobs.bytes)
}

// without returns a copy of a list without the items that drop accepts.
func without[T any](all []T, drop func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), drop)
}

func (g *Registry) announcePeriod(c *logpb.AnnouncePeriod) *core.Error {
	h := g.JobHistoryAt(c.Scope, g.entry.WallNs)
	if h.Knows(c.Key, c.Period) || h.Verdict(&logpb.BeginRun{Key: c.Key, Period: c.Period}) != core.KeyDue {
		return nil
	}
	job, err := g.admitKey(c.Scope, c.Period)
	if err == nil {
		g.putKey(job, &logpb.JobKey{Key: c.Key, Period: c.Period})
	}
	return err
}
