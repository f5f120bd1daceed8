package apply

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// Dropping the key of a superseded period is harmless, because that period cannot begin anyway. Forgetting any other key
// lets it run again, so that is done only to make room, leaves a record, and raises a horizon for waiting callers.

func jobsFull() *core.Error {
	return core.OverLimit("jobs", "the histories of running jobs take %d bytes, which is the limit; wait until some runs have finished", core.MaxJobBytes)
}

// admitKey makes room for one more key of a job, and returns a copy of the job for the caller to change and store.
func (g *Machine) admitKey(scope string, period *logpb.Period) (*logpb.Job, *core.Error) {
	known := g.JobHistory(scope).Schedules()
	if period != nil && len(known) >= core.MaxSchedules && !slices.Contains(known, period.Schedule) {
		return nil, core.OverLimit("period", "job %q has %d schedules, which is the limit; forget one, or use another scope", scope, len(known))
	}
	if full := g.Jobs.Bytes+tables.JobGrowth > g.Jobs.MaxBytes; full && g.Follows(rule.GradualEviction) {
		g.freeJobs(scope)
	} else if full {
		g.freeJobsV5(scope)
	}
	if g.Jobs.Bytes+tables.JobGrowth > g.Jobs.MaxBytes {
		return nil, jobsFull()
	}
	if job := g.Jobs.Get(scope); job != nil {
		return tables.CloneJob(job), nil
	}
	return &logpb.Job{Scope: scope, Horizon: g.State.JobHorizon}, nil
}

// dropPastPeriods drops the superseded keys of a schedule, except for the latest n that have a result. It always keeps
// the key of the last run, whose result may still arrive, and the latest success, which shows whether the job is overdue.
func (g *Machine) dropPastPeriods(job *logpb.Job, schedule string, n int) {
	current, hasSuccess := tables.JobHistory{Job: job, ReachedS: g.ReachedAt(g.Entry.WallNs)}.CurrentPeriod(schedule), false
	var kept []*logpb.JobKey
	for _, k := range slices.Backward(job.Keys) {
		if k.Period != nil && k.Period.Schedule == schedule {
			needed := !tables.StartsBefore(k.Period, current) || ofLastRun(job, k) || tables.KeySucceeded(k) && !hasSuccess
			hasSuccess = hasSuccess || tables.KeySucceeded(k)
			if !needed && (n <= 0 || !tables.HasBegun(k)) {
				continue
			}
			if tables.StartsBefore(k.Period, current) {
				n--
			}
		}
		kept = append(kept, k)
	}
	slices.Reverse(kept)
	job.Keys = kept
}

func ofLastRun(job *logpb.Job, k *logpb.JobKey) bool {
	return job.LastRun != nil && tables.IsKey(k, job.LastRun.Key, job.LastRun.Period)
}

// forgetOldestKeys forgets the oldest keys of a job until n are left. It does not count or touch the timely periods.
func (g *Machine) forgetOldestKeys(job *logpb.Job, n int) {
	excess := namedKeys(job) - n
	if excess <= 0 {
		return
	}
	old := min(excess, len(job.Completed))
	lost := slices.Clone(job.Completed[:old])
	job.Completed = slices.Clone(job.Completed[old:])
	job.Keys = tables.Without(job.Keys, func(k *logpb.JobKey) bool {
		forget := len(lost) < excess && !tables.BeganWhenRecorded(k) && !ofLastRun(job, k)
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
		if !tables.BeganWhenRecorded(k) {
			n++
		}
	}
	return n
}

func (g *Machine) forgetJob(job *logpb.Job) {
	lost := slices.Clone(job.Completed)
	g.State.JobHorizon = max(g.State.JobHorizon, job.Horizon)
	for _, k := range job.Keys {
		lost, g.State.JobHorizon = append(lost, k.Key), max(g.State.JobHorizon, k.Revision)
	}
	g.Jobs.Forget(job.Scope)
	g.recordJob(job.Scope, core.ReasonHistoryForgotten, lostKeys(lost))
}

// lostKeys describes forgotten keys, which are sorted oldest first, for a record.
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
	return cmp.Or(cmp.Compare(changed(b), changed(a)), tables.NewestFirst(a, b))
}

// Each job belongs to three groups: the jobs of its member, the jobs whose scopes have the same first segment, and the
// recurring or the one-off jobs. A group's quota is a quarter of the table. When the table is full, the jobs whose groups
// exceed their quotas most are evicted, oldest first. A flood of similar jobs therefore displaces its own histories, and not
// that of a job that runs once a month.

// evictionBatch is how many jobs one search of the table selects. It spreads the cost of the search over many runs.
const evictionBatch = 64

// remedy is a way to free space in a job's history. Lower values do less harm.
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
	case n+len(job.Completed) > tables.KeptKeys && namedKeys(job) > tables.KeptKeys:
		return shortenHistory
	case !tables.IsRunning(job) && job.Scope != keep:
		return forgetHistory
	}
	return noRemedy
}

// eviction is a job that may be evicted.
type eviction struct {
	job    *logpb.Job
	remedy remedy
	quotas int
}

// compare sorts jobs in order of eviction. Dropping superseded periods is harmless, so it comes first.
func (a eviction) compare(b eviction) int {
	if order := cmp.Or(cmp.Compare(min(a.remedy, shortenHistory), min(b.remedy, shortenHistory)), b.quotas-a.quotas, int(a.remedy-b.remedy)); order != 0 {
		return order
	}
	return lastChangedFirst(b.job, a.job)
}

// nextEvictions returns the next jobs to evict. They all have the same remedy and use the same number of quotas,
// because the order of the others may change meanwhile.
func nextEvictions(t *tables.JobTable, keep string) (first []eviction) {
	for _, job := range t.State.Jobs {
		e := eviction{job, remedyFor(job, keep), t.Groups.QuotasUsed(job, max(t.MaxBytes/4, 1))}
		if e.remedy == noRemedy || len(first) == evictionBatch && e.compare(first[evictionBatch-1]) > 0 {
			continue
		}
		i, _ := slices.BinarySearchFunc(first, e, eviction.compare)
		first = slices.Insert(first[:min(len(first), evictionBatch-1)], i, e)
	}
	return tables.Without(first, func(e eviction) bool { return e.remedy != first[0].remedy || e.quotas != first[0].quotas })
}

// freeJobs makes room for one more key, and for about a batch of small jobs.
func (g *Machine) freeJobs(keep string) {
	t := &g.Jobs
	for t.Bytes+tables.JobGrowth > t.MaxBytes {
		next := nextEvictions(t, keep)
		if len(next) == 0 {
			return
		}
		for _, e := range next {
			if t.Bytes+tables.JobGrowth > t.MaxBytes-t.MaxBytes/1024 {
				g.evictJob(tables.ShallowClone(e.job), e.remedy)
			}
		}
	}
}

func (g *Machine) evictJob(job *logpb.Job, how remedy) {
	switch how {
	case dropPeriods:
		for _, schedule := range tables.HistoryOf(job).Schedules() {
			g.dropPastPeriods(job, schedule, 0)
		}
		job.ThinnedAt = g.State.Revision
	case shortenHistory:
		g.forgetOldestKeys(job, tables.KeptKeys)
	default:
		g.forgetJob(job)
		return
	}
	g.Jobs.Put(job)
}

// freeJobsV5 makes room under protocol 5; replicas need it to replay old entries. It frees an eighth of the table, so that
// the cost of choosing is spread over many runs. It drops past periods first. Then it takes from the jobs whose groups are
// about the largest, and only after that from the others. In each of the two, it shortens all histories before it forgets
// one. It never forgets a running job, or that of the scope keep.
func (g *Machine) freeJobsV5(keep string) {
	t := &g.Jobs
	each := func(jobs []rankedJob, free func(job *logpb.Job)) {
		for _, ranked := range jobs {
			if t.Bytes+tables.JobGrowth <= t.MaxBytes/8*7 {
				return
			}
			free(tables.ShallowClone(t.Get(ranked.job.Scope)))
		}
	}
	all := evictionOrder(t)
	each(all, func(job *logpb.Job) {
		for _, schedule := range tables.HistoryOf(job).Schedules() {
			g.dropPastPeriods(job, schedule, 0)
		}
		t.Put(job)
	})
	largest := 0
	for _, ranked := range all {
		largest = max(largest, ranked.groups)
	}
	largestGroups := tables.Without(all, func(r rankedJob) bool { return r.groups < largest/4*3 })
	others := tables.Without(all, func(r rankedJob) bool { return r.groups >= largest/4*3 })
	for _, jobs := range [][]rankedJob{largestGroups, others} {
		each(jobs, func(job *logpb.Job) {
			g.forgetOldestKeys(job, tables.KeptKeys)
			t.Put(job)
		})
		each(jobs, func(job *logpb.Job) {
			if !tables.IsRunning(job) && job.Scope != keep {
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
func evictionOrder(t *tables.JobTable) []rankedJob {
	jobs := slices.SortedFunc(slices.Values(t.State.Jobs), lastChangedFirst)
	all := make([]rankedJob, len(jobs))
	byMember, byPrefix, byRecurring := map[string]int{}, map[string]int{}, map[bool]int{}
	count := func(job *logpb.Job, size int) (before int) {
		member := job.LastRun.GetMemberId()
		prefix, _, _ := strings.Cut(job.Scope, "/")
		before = byMember[member] + byPrefix[prefix] + byRecurring[tables.IsRecurring(job)]
		byMember[member] += size
		byPrefix[prefix] += size
		byRecurring[tables.IsRecurring(job)] += size
		return before
	}
	for i, job := range jobs {
		all[i] = rankedJob{job: job, rank: count(job, tables.JobBytes(job))}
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

// Before [rule.JobKeys], a job remembers only a list of completed keys, and forgets keys without a record.

// makeRoomV4 reports whether a job can be stored. If the table is full, it first frees an eighth of it, so
// that the cost of choosing is spread over many runs. A long history is shortened before it is forgotten.
func makeRoomV4(t *tables.JobTable, job *logpb.Job) bool {
	more := tables.JobBytes(job) - tables.JobBytes(t.Get(job.Scope))
	if t.Bytes+more <= t.MaxBytes {
		return true
	}
	for _, ranked := range evictionOrder(t) {
		switch old := ranked.job; {
		case t.Bytes+more <= t.MaxBytes/8*7:
			return true
		case tables.IsRunning(old) || old.Scope == job.Scope:
		case len(old.Completed) > tables.KeptKeys:
			short := tables.ShallowClone(old)
			short.Completed = tables.LastKeys(old.Completed, tables.KeptKeys)
			t.Put(short)
		default:
			t.Forget(old.Scope)
		}
	}
	return t.Bytes+more <= t.MaxBytes
}
