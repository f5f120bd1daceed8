package registry

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Dropping the key of a superseded period is harmless, because that period cannot begin anyway. Forgetting any other key
// lets it run again. So that happens only for room, leaves a record, and raises a horizon for the callers that wait.

const (
	// keptKeys is how many keys a schedule keeps, and how many a history keeps when it is shortened to make room.
	keptKeys = 8
	// jobGrowth is more than one command can add to the size of a job.
	jobGrowth = 2 << 10
)

func jobsFull() *core.Error {
	return core.OverLimit("jobs", "the histories of running jobs take %d bytes, which is the limit; wait until some runs have finished", core.MaxJobBytes)
}

// admitKey makes room for one more key of a job, and returns a copy of the job for the caller to change and store.
func (g *Registry) admitKey(scope string, period *logpb.Period) (*logpb.Job, *core.Error) {
	known := g.JobHistory(scope).schedules()
	if period != nil && len(known) >= core.MaxSchedules && !slices.Contains(known, period.Schedule) {
		return nil, core.OverLimit("period", "job %q has %d schedules, which is the limit; forget one, or use another scope", scope, len(known))
	}
	if full := g.jobs.bytes+jobGrowth > g.jobs.limit; full && g.follows(gradualEviction) {
		g.freeJobs(scope)
	} else if full {
		g.freeJobsV5(scope)
	}
	if g.jobs.bytes+jobGrowth > g.jobs.limit {
		return nil, jobsFull()
	}
	if job := g.jobs.get(scope); job != nil {
		return shallowClone(job), nil
	}
	return &logpb.Job{Scope: scope, Horizon: g.state.JobHorizon}, nil
}

// dropPastPeriods drops the superseded keys of a schedule, except for the latest n that have a result. It always keeps
// the key of the last run, whose result may still arrive, and the latest success, which shows whether the job is overdue.
func (g *Registry) dropPastPeriods(job *logpb.Job, schedule string, n int) {
	current, hasSuccess := JobHistory{job: job, reachedS: g.reachedAt(g.entry.WallNs)}.currentPeriod(schedule), false
	var kept []*logpb.JobKey
	for _, k := range slices.Backward(job.Keys) {
		if k.Period != nil && k.Period.Schedule == schedule {
			needed := !before(k.Period, current) || ofLastRun(job, k) || succeeded(k) && !hasSuccess
			hasSuccess = hasSuccess || succeeded(k)
			if !needed && (n <= 0 || !hasBegun(k)) {
				continue
			}
			if before(k.Period, current) {
				n--
			}
		}
		kept = append(kept, k)
	}
	slices.Reverse(kept)
	job.Keys = kept
}

func ofLastRun(job *logpb.Job, k *logpb.JobKey) bool {
	return job.LastRun != nil && isKey(k, job.LastRun.Key, job.LastRun.Period)
}

// shorten forgets the oldest keys of a job until n are left. It does not count or touch the timely periods.
func (g *Registry) shorten(job *logpb.Job, n int) {
	excess := namedKeys(job) - n
	if excess <= 0 {
		return
	}
	old := min(excess, len(job.Completed))
	lost := slices.Clone(job.Completed[:old])
	job.Completed = slices.Clone(job.Completed[old:])
	job.Keys = without(job.Keys, func(k *logpb.JobKey) bool {
		forget := len(lost) < excess && !timely(k) && !ofLastRun(job, k)
		if forget {
			lost, job.Horizon = append(lost, k.Key), max(job.Horizon, k.Revision)
		}
		return forget
	})
	job.Forgotten += uint64(len(lost))
	g.recordJob(job.Scope, core.ReasonHistoryShortened, lostKeys(lost))
}

// namedKeys counts the keys that could run again if they were forgotten.
func namedKeys(job *logpb.Job) int {
	n := len(job.Completed)
	for _, k := range job.Keys {
		if !timely(k) {
			n++
		}
	}
	return n
}

func (g *Registry) forgetJob(job *logpb.Job) {
	lost := slices.Clone(job.Completed)
	g.state.JobHorizon = max(g.state.JobHorizon, job.Horizon)
	for _, k := range job.Keys {
		lost, g.state.JobHorizon = append(lost, k.Key), max(g.state.JobHorizon, k.Revision)
	}
	g.jobs.forget(job.Scope)
	g.recordJob(job.Scope, core.ReasonHistoryForgotten, lostKeys(lost))
}

// lostKeys describes forgotten keys, which are sorted oldest first, for people.
func lostKeys(keys []string) string {
	if len(keys) <= 1 {
		return strings.Join(keys, "")
	}
	return fmt.Sprintf("%d keys up to %s", len(keys), keys[len(keys)-1])
}

// lastChangedFirst orders jobs by the latest changes of their keys. Those of protocol 4 come last, in the order of their runs.
func lastChangedFirst(a, b *logpb.Job) int {
	changed := func(job *logpb.Job) uint64 {
		if len(job.Keys) == 0 {
			return 0
		}
		return job.Keys[len(job.Keys)-1].Revision
	}
	return cmp.Or(cmp.Compare(changed(b), changed(a)), newestFirst(a, b))
}
