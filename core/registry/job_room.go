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
	if g.jobs.bytes+jobGrowth > g.jobs.limit {
		g.freeJobs(scope)
	}
	if g.jobs.bytes+jobGrowth > g.jobs.limit {
		return nil, jobsFull()
	}
	if job := g.jobs.get(scope); job != nil {
		return shallowClone(job), nil
	}
	return &logpb.Job{Scope: scope, Horizon: g.state.JobHorizon}, nil
}

// freeJobs frees an eighth of the table, so that the cost of choosing is spread over many runs. It drops past periods
// first. Then it takes from the crowd, which is the jobs whose groups are about the largest, and only after that from the
// others. In each of the two, it shortens all histories before it forgets one. It never forgets a running job, or that of
// the scope keep.
func (g *Registry) freeJobs(keep string) {
	t := &g.jobs
	each := func(jobs []rankedJob, free func(job *logpb.Job)) {
		for _, ranked := range jobs {
			if t.bytes+jobGrowth <= t.limit/8*7 {
				return
			}
			free(shallowClone(t.get(ranked.job.Scope)))
		}
	}
	all := t.evictionOrder()
	each(all, func(job *logpb.Job) {
		for _, schedule := range (JobHistory{job: job}).schedules() {
			dropPastPeriods(job, schedule, 0)
		}
		t.put(job)
	})
	largest := 0
	for _, ranked := range all {
		largest = max(largest, ranked.groups)
	}
	crowd := without(all, func(r rankedJob) bool { return r.groups < largest/4*3 })
	others := without(all, func(r rankedJob) bool { return r.groups >= largest/4*3 })
	for _, jobs := range [][]rankedJob{crowd, others} {
		each(jobs, func(job *logpb.Job) {
			g.shorten(job, keptKeys)
			t.put(job)
		})
		each(jobs, func(job *logpb.Job) {
			if !running(job) && job.Scope != keep {
				g.forgetJob(job)
			}
		})
	}
}

// dropPastPeriods drops the superseded keys of a schedule, except for the latest n that have a result. It always keeps
// the key of the last run, whose result may still arrive, and the latest success, which shows whether the job is overdue.
func dropPastPeriods(job *logpb.Job, schedule string, n int) {
	current, hasSuccess := JobHistory{job: job}.currentPeriod(schedule), false
	var kept []*logpb.JobKey
	for _, k := range slices.Backward(job.Keys) {
		if k.Period.GetSchedule() == schedule {
			needed := !before(k.Period, current) || ofLastRun(job, k) || succeeded(k) && !hasSuccess
			hasSuccess = hasSuccess || succeeded(k)
			if !needed && (n <= 0 || k.Result == logpb.Run_RESULT_UNSPECIFIED) {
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
	excess := len(job.Completed) + len(without(job.Keys, timely)) - n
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

type rankedJob struct {
	job    *logpb.Job
	rank   int // the size of the newer jobs in its groups
	groups int // the size of all jobs in its groups
}

// evictionOrder lists the jobs, the first to forget first. Each job belongs to three groups: the jobs of
// its member, the jobs whose scopes have the same first segment, and the recurring or the one-off jobs.
// Its rank is the size of the newer jobs in these groups. A flood of similar jobs therefore displaces its
// own oldest histories, and not that of a job that runs once a month.
func (t *jobTable) evictionOrder() []rankedJob {
	jobs := slices.SortedFunc(slices.Values(t.state.Jobs), lastChangedFirst)
	all := make([]rankedJob, len(jobs))
	byMember, byPrefix, byRecurring := map[string]int{}, map[string]int{}, map[bool]int{}
	count := func(job *logpb.Job, size int) (before int) {
		member := job.LastRun.GetMemberId()
		prefix, _, _ := strings.Cut(job.Scope, "/")
		before = byMember[member] + byPrefix[prefix] + byRecurring[recurring(job)]
		byMember[member] += size
		byPrefix[prefix] += size
		byRecurring[recurring(job)] += size
		return before
	}
	for i, job := range jobs {
		all[i] = rankedJob{job: job, rank: count(job, jobBytes(job))}
	}
	for i, job := range jobs {
		all[i].groups = count(job, 0)
	}
	slices.SortFunc(all, func(a, b rankedJob) int {
		if a.rank != b.rank {
			return cmp.Compare(b.rank, a.rank)
		}
		return lastChangedFirst(b.job, a.job)
	})
	return all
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
