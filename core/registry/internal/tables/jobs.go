package tables

import (
	"cmp"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// JobTable holds the histories of jobs within a limit on their total size. Their messages are shared
// with snapshots and listings, so they are replaced and never modified.
type JobTable struct {
	State     *logpb.State   // holds the jobs, in no order
	positions map[string]int // by scope, the index in that list
	Bytes     int            // sum of JobBytes
	MaxBytes  int            // the limit on Bytes
	Groups    jobGroups
	MaxKeys   int // the limit on the keys of one job
}

func newJobTable(state *logpb.State) JobTable {
	return JobTable{
		State: state, positions: make(map[string]int, len(state.Jobs)), MaxBytes: core.MaxJobBytes, MaxKeys: core.MaxJobKeys,
		Groups: jobGroups{byMember: map[string]int{}, byPrefix: map[string]int{}},
	}
}

// Restore indexes the jobs of a snapshot.
func (t *JobTable) Restore() error {
	for i, job := range t.State.Jobs {
		if _, twice := t.positions[job.Scope]; twice || job.LastRun == nil && t.State.RulesVersion < uint32(rule.JobKeys) {
			return fmt.Errorf("the snapshot holds the job of scope %q twice, or without a run", job.Scope)
		}
		t.positions[job.Scope] = i
		t.count(job, 1)
	}
	return nil
}

// JobBytes is the size of a job in a snapshot. It includes room for the result of a run that may
// still report one, so that recording a result never exceeds the limit.
func JobBytes(job *logpb.Job) int {
	if job == nil {
		return 0
	}
	n := proto.Size(job) + 8
	if IsRunning(job) || job.LastRun.GetResult() == logpb.Run_RESULT_INTERRUPTED {
		n += max(core.MaxRunKey, core.MaxRunError) + 16
	}
	if IsRunning(job) {
		n += 16 // for its duration
	}
	return n
}

// count adds the size of a job to the totals, or subtracts it if sign is -1.
func (t *JobTable) count(job *logpb.Job, sign int) {
	bytes := sign * JobBytes(job)
	t.Bytes += bytes
	t.Groups.count(job, bytes)
}

// Get returns the job of a scope, or nil.
func (t *JobTable) Get(scope string) *logpb.Job {
	if i, known := t.positions[scope]; known {
		return t.State.Jobs[i]
	}
	return nil
}

// Put adds or replaces the job of a scope.
func (t *JobTable) Put(job *logpb.Job) {
	t.count(job, 1)
	if i, known := t.positions[job.Scope]; known {
		t.count(t.State.Jobs[i], -1)
		t.State.Jobs[i] = job
		return
	}
	t.positions[job.Scope] = len(t.State.Jobs)
	t.State.Jobs = append(t.State.Jobs, job)
}

// Forget removes the job of a scope, if there is one.
func (t *JobTable) Forget(scope string) {
	i, known := t.positions[scope]
	if !known {
		return
	}
	all, last := t.State.Jobs, len(t.State.Jobs)-1
	t.count(all[i], -1)
	t.positions[all[last].Scope] = i
	all[i], all[last] = all[last], nil
	t.State.Jobs = all[:last]
	delete(t.positions, scope)
}

// NewestFirst orders jobs by their latest runs. No two runs have the same fence.
func NewestFirst(a, b *logpb.Job) int {
	return cmp.Or(cmp.Compare(b.LastRun.GetFence(), a.LastRun.GetFence()), cmp.Compare(a.Scope, b.Scope))
}

// IsRecurring reports whether a job has a period, or has begun a run after an earlier success.
func IsRecurring(job *logpb.Job) bool {
	return job.PeriodNs > 0 || job.EarlierSuccess != nil || len(job.Completed)+len(job.Keys) > 1
}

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
	if IsRecurring(job) {
		return &q.recurring
	}
	return &q.oneOff
}

// QuotasUsed returns how many whole quotas the groups of a job use together.
func (q *jobGroups) QuotasUsed(job *logpb.Job, quota int) int {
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

func IsRunning(job *logpb.Job) bool { return job.GetLastRun().GetResult() == logpb.Run_RESULT_RUNNING }

// LastSuccess returns the latest run that succeeded, or nil.
func LastSuccess(job *logpb.Job) *logpb.Run {
	if job.GetLastRun().GetResult() == logpb.Run_RESULT_SUCCEEDED {
		return job.LastRun
	}
	return job.GetEarlierSuccess()
}

// MonitoredRun returns the latest run that was not reported as unstarted, or the first run if all were.
func MonitoredRun(job *logpb.Job) *logpb.Run {
	if job.LastRun.GetUnstarted() {
		return cmp.Or(job.EarlierRun, job.EarlierSuccess, job.LastRun)
	}
	return job.LastRun
}

// ResultName returns the name that the API uses for the result of a run.
func ResultName(r logpb.Run_Result) string {
	switch r {
	case logpb.Run_RESULT_UNSPECIFIED:
		return core.RunWaiting
	case logpb.Run_RESULT_RUNNING:
		return core.RunRunning
	case logpb.Run_RESULT_SUCCEEDED:
		return core.RunSucceeded
	case logpb.Run_RESULT_FAILED:
		return core.RunFailed
	}
	return core.RunInterrupted
}

// CloneJob is a faster [ShallowClone] for jobs, because every run calls it.
func CloneJob(j *logpb.Job) *logpb.Job {
	return &logpb.Job{
		Scope: j.Scope, PeriodNs: j.PeriodNs, LastRun: j.LastRun, EarlierSuccess: j.EarlierSuccess, Completed: j.Completed, Keys: j.Keys,
		Horizon: j.Horizon, Forgotten: j.Forgotten, OverdueAfterNs: j.OverdueAfterNs, ThinnedAt: j.ThinnedAt, EarlierRun: j.EarlierRun, EarlierKey: j.EarlierKey,
	}
}

// CloneRun is a faster [ShallowClone] for runs, because every run calls it.
func CloneRun(r *logpb.Run) *logpb.Run {
	return &logpb.Run{
		Key: r.Key, MemberId: r.MemberId, Fence: r.Fence, Result: r.Result, StartedNs: r.StartedNs, DurationNs: r.DurationNs,
		Error: r.Error, Period: r.Period, MaxRunNs: r.MaxRunNs, Process: r.Process, Attempt: r.Attempt, Unstarted: r.Unstarted,
	}
}
