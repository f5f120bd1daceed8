package node

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
	"github.com/omnirelay/leadership/internal/storage/storetrail"
)

// newAuditSource returns the stored audit trail for the API. It must be called once. With an external store, it also
// adds the trail's metrics.
func (n *Node) newAuditSource() auditquery.Source {
	if n.store == nil {
		if log, onDisk := n.log.(*raftlog.Log); onDisk {
			return log.Trail()
		}
		return nil // a test's log in memory
	}
	trail := storetrail.New(storetrail.Options{
		Store: n.store, MaxBytes: int64(n.config.Audit.MaxSize), MaxAge: time.Duration(n.config.Audit.MaxAge), Logger: n.logger,
		IsRegistrar: n.isRegistrar,
	})
	n.watchAudit(func() telemetry.AuditStats {
		extent, size := trail.Stats()
		//nolint:gosec // sizes are not negative
		stats := telemetry.AuditStats{First: extent.First, Last: extent.Last, Bytes: uint64(size), MaxBytes: uint64(n.config.Audit.MaxSize)}
		for _, gap := range extent.Gaps {
			stats.Missing += gap.Last - gap.First + 1
		}
		if extent.First > 0 {
			stats.Oldest = time.Unix(0, extent.FirstWallNs)
		}
		return stats
	})
	return trail
}

// followStoreTrail indexes and trims the audit trail in an external store until ctx ends.
func followStoreTrail(ctx context.Context, source auditquery.Source) error {
	if trail, inStore := source.(*storetrail.Trail); inStore {
		trail.Run(ctx)
	}
	return nil
}
