// Package nodeconfig derives what a running node and the backup commands both need from a configuration.
package nodeconfig

import (
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/raftlog"
)

// LogOptions returns the options of the files that a node keeps in dir.
func LogOptions(c *config.Config, dir string) raftlog.Options {
	return raftlog.Options{
		Dir: dir, ClusterID: c.ClusterID, NodeID: c.Replica(), Store: c.Registry.Store,
		AuditMaxBytes: int64(c.Audit.MaxSize), AuditMaxAge: max(time.Duration(c.Audit.MaxAge), 0), // off is negative
	}
}
