package registry

import (
	"cmp"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core/logpb"
)

// Each job belongs to three groups: the jobs of its member, the jobs whose scopes have the same first segment, and the
// recurring or the one-off jobs. A group's quota is a quarter of the table. When the table is full, the jobs whose groups
// exceed their quotas most give way, oldest first. A flood of similar jobs therefore displaces its own histories, and not
// that of a job that runs once a month.

// evictionBatch is how many jobs one search of the table selects. It spreads the cost of the search over many runs.
const evictionBatch = 64

// jobGroups holds the size of each group of jobs.
type jobGroups struct {
	byMember, byPrefix map[string]int
	oneOff, recurring  int
}

func (q *jobGroups) count(job *logpb.Job, bytes int) {
	addOrDelete(q.byMember, job.LastRun.GetMemberId(), bytes)
	addOrDelete(q.byPrefix, firstSegment(job), bytes)
	*q.kindOf(job) += bytes
}

func (q *jobGroups) kindOf(job *logpb.Job) *int {
	if recurring(job) {
		return &q.recurring
	}
	return &q.oneOff
}

// quotasUsed returns how many whole quotas the groups of a job use together.
func (q *jobGroups) quotasUsed(job *logpb.Job, quota int) int {
	return q.byMember[job.LastRun.GetMemberId()]/quota + q.byPrefix[firstSegment(job)]/quota + *q.kindOf(job)/quota
}

func addOrDelete(sizes map[string]int, group string, bytes int) {
	if sizes[group] += bytes; sizes[group] == 0 {
		delete(sizes, group)
	}
}

func firstSegment(job *logpb.Job) string {
	segment, _, _ := strings.Cut(job.Scope, "/")
	return segment
}

// A remedy is a way to take room from a job. The first does the least harm.
type remedy int

const (
	dropPeriods remedy = iota
	shortenHistory
	forgetHistory
	noRemedy
)

// remedyFor never forgets a running job, or that of the scope keep.
func remedyFor(job *logpb.Job, keep string) remedy {
	n := len(job.Keys)
	switch {
	case n > 1 && job.Keys[n-1].Period != nil && job.Keys[n-1].Revision > job.ThinnedAt:
		return dropPeriods
	case n+len(job.Completed) > keptKeys && namedKeys(job) > keptKeys:
		return shortenHistory
	case !running(job) && job.Scope != keep:
		return forgetHistory
	}
	return noRemedy
}

// eviction is a job that may give way.
type eviction struct {
	job    *logpb.Job
	remedy remedy
	quotas int
}

// compare puts the job first that is to give way first. Dropping superseded periods is harmless, so it precedes all else.
func (a eviction) compare(b eviction) int {
	if order := cmp.Or(cmp.Compare(min(a.remedy, shortenHistory), min(b.remedy, shortenHistory)), b.quotas-a.quotas, int(a.remedy-b.remedy)); order != 0 {
		return order
	}
	return lastChangedFirst(b.job, a.job)
}

// nextEvictions returns the first jobs that are to give way. They all have the same remedy and use the same number of quotas,
// because the order of the others may change meanwhile.
func (t *jobTable) nextEvictions(keep string) (first []eviction) {
	for _, job := range t.state.Jobs {
		e := eviction{job, remedyFor(job, keep), t.groups.quotasUsed(job, max(t.limit/4, 1))}
		if e.remedy == noRemedy || len(first) == evictionBatch && e.compare(first[evictionBatch-1]) > 0 {
			continue
		}
		i, _ := slices.BinarySearchFunc(first, e, eviction.compare)
		first = slices.Insert(first[:min(len(first), evictionBatch-1)], i, e)
	}
	return without(first, func(e eviction) bool { return e.remedy != first[0].remedy || e.quotas != first[0].quotas })
}

// freeJobs makes room for one more key, and for about a batch of small jobs.
func (g *Registry) freeJobs(keep string) {
	t := &g.jobs
	for t.bytes+jobGrowth > t.limit {
		next := t.nextEvictions(keep)
		if len(next) == 0 {
			return
		}
		for _, e := range next {
			if t.bytes+jobGrowth > t.limit-t.limit/1024 {
				g.evictJob(shallowClone(e.job), e.remedy)
			}
		}
	}
}

func (g *Registry) evictJob(job *logpb.Job, how remedy) {
	switch how {
	case dropPeriods:
		for _, schedule := range (JobHistory{job: job}).schedules() {
			g.dropPastPeriods(job, schedule, 0)
		}
		job.ThinnedAt = g.state.Revision
	case shortenHistory:
		g.shorten(job, keptKeys)
	default:
		g.forgetJob(job)
		return
	}
	g.jobs.put(job)
}
