package etcd

import (
	"cmp"
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/omnirelay/leadership/internal/system/backoff"
)

// etcd does not report its compaction settings, so the driver tests whether old revisions can still be read. An idle
// registry writes about 18,000 revisions an hour.
const (
	firstCompactionBy = 50_000    // revisions after which etcd should have been compacted once
	maxKeptRevisions  = 1_000_000 // more than this suggests that compaction has stopped, if they also fill half of the quota
	defaultQuota      = 2 << 30   // bytes; etcd reports its quota since version 3.6
	compactionCheck   = time.Hour // the interval of the warning
)

// watchCompaction warns, at every check until ctx ends, while etcd is not compacted. It first checks after pause. The programs
// of direct mode may have no other monitor than their logs.
func (s *server) watchCompaction(ctx context.Context, pause time.Duration) {
	for ; backoff.Sleep(ctx, pause); pause = compactionCheck {
		check, cancel := context.WithTimeout(ctx, 5*deadAfter)
		if is, _ := s.Uncompacted(check); is { // the calls on the log report errors
			s.options.Logger.Warn("etcd appears to have no compaction and will run out of space; start it with --auto-compaction-retention=1h",
				"revision", s.revision.Load())
		}
		cancel()
	}
}

// Uncompacted serves [stores.Log.Uncompacted].
func (s *server) Uncompacted(ctx context.Context) (bool, error) {
	return s.checkCompaction(ctx, firstCompactionBy, maxKeptRevisions)
}

// checkCompaction reports whether etcd was never compacted in firstBy revisions, or keeps more than maxKept and is half full. After
// a good result it makes no request for another firstBy revisions, because etcd counts the read of a compacted one as a failure.
func (s *server) checkCompaction(ctx context.Context, firstBy, maxKept int64) (bool, error) {
	revision := s.revision.Load()
	if revision < s.compactedAt.Load()+firstBy {
		return false, nil
	}
	uncompacted, err := s.keeps(ctx, 1)
	if err == nil && !uncompacted && revision > maxKept {
		uncompacted, err = s.keeps(ctx, revision-maxKept)
		uncompacted = uncompacted && !s.hasRoom(ctx) // a long retention or a busy etcd keeps that many too
	}
	if err == nil && !uncompacted {
		s.compactedAt.Store(revision)
	}
	return uncompacted, err
}

func (s *server) keeps(ctx context.Context, revision int64) (bool, error) {
	_, err := s.look(ctx, clientv3.OpGet(s.headKey(), clientv3.WithRev(revision), clientv3.WithKeysOnly()))
	if is(err, rpctypes.ErrCompacted) {
		return false, nil
	}
	return err == nil, err
}

// hasRoom reports whether etcd is known to use less than half of its quota. It may refuse to tell this user.
func (s *server) hasRoom(ctx context.Context) bool {
	endpoints := s.options.Endpoints
	c, err := s.connection(endpoints[s.member.Load()%uint32(len(endpoints))])
	if err != nil {
		return false
	}
	status, err := pb.NewMaintenanceClient(c.ClientConn).Status(s.withToken(ctx), &pb.StatusRequest{})
	return err == nil && status.DbSizeInUse < cmp.Or(max(status.DbSizeQuota, 0), defaultQuota)/2
}
