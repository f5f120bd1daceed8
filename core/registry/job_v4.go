package registry

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Before the rule jobKeys, a job remembers only a list of completed keys, and forgets keys without a record.

func (g *Registry) beginRunV4(c *logpb.BeginRun, run *logpb.Run, result *core.Result) *core.Error {
	job := g.jobs.get(c.Scope)
	if slices.Contains(job.GetCompleted(), c.Key) {
		result.Completed = true
		return nil
	}
	begun := &logpb.Job{Scope: c.Scope, PeriodNs: c.PeriodNs, EarlierSuccess: lastSuccess(job), Completed: job.GetCompleted(), LastRun: run}
	if !g.jobs.makeRoomV4(begun) {
		return jobsFull()
	}
	g.jobs.put(begun)
	g.history.shareWith(g.jobs.bytes)
	return nil
}

func (g *Registry) endRunV4(job *logpb.Job) {
	if job.LastRun.Result == logpb.Run_RESULT_SUCCEEDED {
		job.Completed = append(latest(job.Completed, core.MaxCompletedKeys-1), job.LastRun.Key)
	}
	g.jobs.put(job)
}

// latest returns a copy of the last n keys.
func latest(keys []string, n int) []string { return slices.Clone(keys[max(0, len(keys)-n):]) }

// makeRoomV4 reports whether a job can be stored. If the table is full, it first frees an eighth of it, so
// that the cost of choosing is spread over many runs. A long history is shortened before it is forgotten.
func (t *jobTable) makeRoomV4(job *logpb.Job) bool {
	more := jobBytes(job) - jobBytes(t.get(job.Scope))
	if t.bytes+more <= t.limit {
		return true
	}
	for _, ranked := range t.evictionOrder() {
		switch old := ranked.job; {
		case t.bytes+more <= t.limit/8*7:
			return true
		case running(old) || old.Scope == job.Scope:
		case len(old.Completed) > keptKeys:
			short := shallowClone(old)
			short.Completed = latest(old.Completed, keptKeys)
			t.put(short)
		default:
			t.forget(old.Scope)
		}
	}
	return t.bytes+more <= t.limit
}
