package etcd

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/omnirelay/leadership/internal/system/backoff"
)

// etcd does not report its compaction settings, so the driver tests whether old revisions can still be read. An idle
// registry writes about 18,000 revisions an hour.
const (
	firstCompactionBy = 50_000    // revisions after which etcd should have been compacted once
	maxKeptRevisions  = 1_000_000 // more than this suggests that compaction has stopped
	compactionCheck   = time.Hour // the interval of the test
)

// watchCompaction warns, at every check until ctx ends, while etcd appears to have no compaction. It first checks after pause.
func (s *server) watchCompaction(ctx context.Context, pause time.Duration) {
	for ; backoff.Sleep(ctx, pause); pause = compactionCheck {
		s.checkCompaction(ctx, firstCompactionBy, maxKeptRevisions)
	}
}

// checkCompaction warns if etcd was never compacted in firstBy revisions, or keeps more than maxKept.
func (s *server) checkCompaction(ctx context.Context, firstBy, maxKept int64) {
	revision := s.revision.Load()
	if revision < firstBy {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 5*deadAfter)
	defer cancel()
	old := max(1, revision-maxKept)
	if _, err := s.look(ctx, clientv3.OpGet(s.headKey(), clientv3.WithRev(old), clientv3.WithKeysOnly())); err == nil {
		s.options.Logger.Warn("etcd appears to have no compaction and will run out of space; start it with --auto-compaction-retention=1h",
			"revision", revision, "keptAtLeast", revision-old)
	}
}
