package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/node/nodeconfig"
)

// Importing is the reason why the log of an external store is closed until [Import.FillStore] has finished.
const Importing = "it is being imported from release a59a86e: if `leaderd import --config FILE` was interrupted, run it again"

// Import is a registry that was converted from an earlier data format. It is restored like a backup, but keeps its
// raft voters and their addresses.
type Import struct{ backup *backup }

// TrailReader returns some of the audit records after a sequence number, in order; none: there are no more.
type TrailReader = trailReader

// NewImport writes a registry and its audit trail to a temporary backup in dir, and reports what it holds. newest are
// the latest records, up to the registry's last. The earlier ones come from the trails.
func NewImport(ctx context.Context, out io.Writer, dir string, g *registry.Registry, newest []*core.Record, trails ...TrailReader) (*Import, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	sweep(dir)
	path := filepath.Join(dir, unfinished+randomID())
	s, err := writeBackup(ctx, path, &standingLog{registry: g}, salvage(newest, trails...), func() error { return nil })
	if err != nil {
		return nil, err
	}
	b, err := openBackup(path)
	if err != nil {
		return nil, errors.Join(err, os.Remove(path))
	}
	b.imported = true
	fmt.Fprintf(out, "Read %s\n", told(g, s))
	s.reportGaps(out)
	return &Import{b}, nil
}

// Discard deletes the temporary backup. If that fails, a later import or backup in the same directory deletes it.
func (i *Import) Discard() { _ = errors.Join(i.backup.file.Close(), os.Remove(i.backup.path)) }

// FillDirectory gives a raft node its log. It calls ready when the log is durable but not in place yet; after that,
// nobody may hold the lock of the directory. above is a fencing token that is known to have been issued, or 0.
func (i *Import) FillDirectory(ctx context.Context, c *config.Config, above uint64, ready func() error) error {
	if err := i.backup.begin(); err != nil {
		return err
	}
	above = max(above, i.backup.registry.HighestGiven())
	to, err := jumpOver(above)
	if err != nil {
		return err
	}
	return restoreNode(ctx, c, i.backup, to, above, ready)
}

// FillStore fills an external store whose log is closed with [Importing], and opens it. Elections wait at least for
// lease.
func (i *Import) FillStore(ctx context.Context, c *config.Config, above uint64, lease time.Duration) error {
	waiting := *c
	waiting.LeaseDuration = max(c.LeaseDuration, lease)
	return withStore(ctx, c, func(s store) error {
		_, err := restoreStore(ctx, s, &waiting, i.backup, above)
		return err
	})
}

// StoreStatus describes the log in an external store.
type StoreStatus struct {
	Server   string             // the identity of the server that answered
	Registry *registry.Registry // nil while the log is closed with [Importing]
}

// ReadStore reads the log in the external store of a configuration.
func ReadStore(ctx context.Context, c *config.Config) (status StoreStatus, err error) {
	err = withStore(ctx, c, func(s store) error {
		reply, err := ask(ctx, s, &corestore.Call{Confirm: &corestore.Confirm{}})
		if status.Server = reply.Identity; err != nil || reply.Lead.GetClosed() == Importing {
			return err
		}
		log, err := readLog(ctx, s)
		if err == nil {
			status.Registry = log.registry
		}
		return err
	})
	return status, err
}

// CreateLog atomically puts an empty log into the data directory of a node with an external store. The caller must
// hold the lock of the directory.
func CreateLog(c *config.Config) error {
	staged := filepath.Join(c.DataDir, "restoring")
	if err := os.RemoveAll(staged); err != nil {
		return err
	}
	log, _, err := raftlog.Open(nodeconfig.LogOptions(c, staged))
	if err != nil {
		return err
	}
	if err := log.Close(); err != nil {
		return err
	}
	if err := moveLog(staged, c.DataDir); err != nil {
		return err
	}
	return os.RemoveAll(staged)
}
