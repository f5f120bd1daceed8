package registry

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// jobTable holds the histories of jobs within a limit on their total size. Their messages are shared
// with snapshots and listings, so they are replaced and never modified.
type jobTable struct {
	state  *logpb.State   // holds the jobs, in no order
	at     map[string]int // by scope, the index in that list
	bytes  int            // sum of jobBytes
	limit  int            // of bytes
	groups jobGroups
	keys   int // the limit on the keys of one job
}

func newJobTable(state *logpb.State) jobTable {
	return jobTable{
		state: state, at: make(map[string]int, len(state.Jobs)), limit: core.MaxJobBytes, keys: core.MaxJobKeys,
		groups: jobGroups{byMember: map[string]int{}, byPrefix: map[string]int{}},
	}
}

// restore indexes the jobs of a snapshot.
func (t *jobTable) restore() error {
	for i, job := range t.state.Jobs {
		if _, twice := t.at[job.Scope]; twice || job.LastRun == nil && t.state.RulesVersion < uint32(jobKeys) {
			return fmt.Errorf("the snapshot holds the job of scope %q twice, or without a run", job.Scope)
		}
		t.at[job.Scope] = i
		t.count(job, 1)
	}
	return nil
}

// jobBytes is the size of a job in a snapshot. It includes room for the result of a run that may
// still report one, so that recording a result never exceeds the limit.
func jobBytes(job *logpb.Job) int {
	if job == nil {
		return 0
	}
	n := proto.Size(job) + 8
	if running(job) || job.LastRun.GetResult() == logpb.Run_RESULT_INTERRUPTED {
		n += max(core.MaxRunKey, core.MaxRunError) + 16
	}
	if running(job) {
		n += 16 // for its duration
	}
	return n
}

// count adds the size of a job to the totals, or subtracts it if sign is -1.
func (t *jobTable) count(job *logpb.Job, sign int) {
	bytes := sign * jobBytes(job)
	t.bytes += bytes
	t.groups.count(job, bytes)
}

// get returns the job of a scope, or nil.
func (t *jobTable) get(scope string) *logpb.Job {
	if i, known := t.at[scope]; known {
		return t.state.Jobs[i]
	}
	return nil
}

func (t *jobTable) put(job *logpb.Job) {
	t.count(job, 1)
	if i, known := t.at[job.Scope]; known {
		t.count(t.state.Jobs[i], -1)
		t.state.Jobs[i] = job
		return
	}
	t.at[job.Scope] = len(t.state.Jobs)
	t.state.Jobs = append(t.state.Jobs, job)
}

// forget removes the job of a scope, if there is one.
func (t *jobTable) forget(scope string) {
	i, known := t.at[scope]
	if !known {
		return
	}
	all, last := t.state.Jobs, len(t.state.Jobs)-1
	t.count(all[i], -1)
	t.at[all[last].Scope] = i
	all[i], all[last] = all[last], nil
	t.state.Jobs = all[:last]
	delete(t.at, scope)
}

// newestFirst orders jobs by their latest runs. No two runs have the same fence.
func newestFirst(a, b *logpb.Job) int {
	return cmp.Or(cmp.Compare(b.LastRun.GetFence(), a.LastRun.GetFence()), cmp.Compare(a.Scope, b.Scope))
}

// recurring reports whether a job has a period, or has begun a run after an earlier success.
func recurring(job *logpb.Job) bool {
	return job.PeriodNs > 0 || job.EarlierSuccess != nil || len(job.Completed)+len(job.Keys) > 1
}
