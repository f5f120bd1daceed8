package registry

import (
	"cmp"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core/logpb"
)

// How protocol 5 makes room for jobs. Replicas need it to replay old entries.

// freeJobsV5 frees an eighth of the table, so that the cost of choosing is spread over many runs. It drops past periods
// first. Then it takes from the crowd, which is the jobs whose groups are about the largest, and only after that from the
// others. In each of the two, it shortens all histories before it forgets one. It never forgets a running job, or that of
// the scope keep.
func (g *Registry) freeJobsV5(keep string) {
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
			g.dropPastPeriods(job, schedule, 0)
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
