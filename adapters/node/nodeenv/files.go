package nodeenv

import (
	"log/slog"
	"slices"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/internal/network/watched"
)

// LogOptions returns the options of the files that a node keeps in dir.
func LogOptions(c *config.Config, dir string) raftlog.Options {
	return raftlog.Options{
		Dir: dir, ClusterID: c.ClusterID, NodeID: c.Replica(), Store: c.Registry.Store,
		AuditMaxBytes: int64(c.Audit.MaxSize), AuditMaxAge: max(time.Duration(c.Audit.MaxAge), 0), // off is negative
	}
}

// WatchCredentials reads [config.Registry.Credentials] again whenever one of their files changes.
func WatchCredentials(r *config.Registry, logger *slog.Logger) (*watched.Files[config.Credentials], error) {
	_, password, t := r.Secrets()
	paths := slices.DeleteFunc([]string{password, r.S3.AccessKeyFile, t.CA, t.Cert, t.Key}, func(path string) bool { return path == "" })
	return watched.Open("the store's credentials", logger, r.Credentials, paths...)
}
