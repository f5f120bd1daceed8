package archive

import (
	"context"
	"errors"
	"io"
	"runtime"
	"slices"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/leaderd/internal/backup"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/monitor/backupjob"
	"github.com/omnirelay/leadership/internal/storage/auditchain"
)

// takeBackup does one run of the backup job for a node, in this process.
func takeBackup(ctx context.Context, c *config.Config, missing func()) (report string, err error) {
	err = withPlace(&c.Backup, func(p place) (err error) {
		r := run{place: p, cluster: c.ClusterID, keep: c.Backup.Keep, now: time.Now, verify: verify, missing: missing}
		r.read = func(ctx context.Context, use func(source) error) error {
			return backup.Read(ctx, c, func(log *backup.StoredLog) error {
				s, err := sourceOf(log)
				if err != nil {
					return err
				}
				return use(s)
			})
		}
		report, err = r.take(ctx)
		return err
	})
	return report, err
}

func verify(ctx context.Context, stored io.Reader) (auditchain.Summary, error) {
	runtime.GC() // the check decodes a second registry, which can have the memory of the first
	return backup.Verify(ctx, stored)
}

func sourceOf(log *backup.StoredLog) (source, error) {
	state := log.Registry.Snapshot()
	i := slices.IndexFunc(state.Jobs, func(job *logpb.Job) bool { return job.Scope == backupjob.Scope })
	if i < 0 || state.Jobs[i].LastRun == nil {
		return source{}, errors.New("this node's log does not yet hold the run of " + backupjob.Scope)
	}
	job := state.Jobs[i]
	id := func(r *logpb.Run) runID { return runID{r.GetFence(), r.GetStartedNs()} }
	h := history{jumpedTo: state.JumpedTo, current: id(job.LastRun), success: id(job.EarlierSuccess)}
	if job.EarlierRun != nil && job.EarlierRun.Key == job.LastRun.Key {
		h.retried = id(job.EarlierRun)
	}
	newest := log.Registry.History().Records()
	h.hasRecord = func(ctx context.Context, r auditRecord) (bool, error) {
		return auditchain.Contains(ctx, r.Seq, r.Hash, newest, log.Trails...)
	}
	var record auditRecord
	if len(newest) > 0 {
		// The run's election, or else the oldest record after it. The last entries of a Raft log may never be committed.
		r := newest[max(0, slices.IndexFunc(newest, func(r *core.Record) bool { return r.Fence == h.current.Fence }))]
		record = auditRecord{r.Seq, r.Hash}
	}
	return source{
		history: h, record: record,
		scopes: len(state.Scopes) - 1, jobs: len(state.Jobs) - 1, // without the backup job itself
		encode: log.Encode,
	}, nil
}
