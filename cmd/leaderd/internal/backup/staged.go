package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/storage/auditchain"
)

// Stage writes a registry and its audit trail to a temporary backup in dir, and reports what it holds. newest are
// the latest records, up to the registry's last. The earlier ones come from the trails. The caller must discard the file.
func Stage(ctx context.Context, out io.Writer, dir string, g *registry.Registry, newest []*core.Record, trails ...auditchain.Reader) (*File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	sweep(dir)
	path := filepath.Join(dir, unfinished+randomID())
	s, err := writeBackup(ctx, path, &StoredLog{Registry: g}, auditchain.Salvage(newest, trails...), func() error { return nil })
	if err != nil {
		return nil, err
	}
	b, err := open(path)
	if err != nil {
		return nil, errors.Join(err, os.Remove(path))
	}
	b.staged = true
	fmt.Fprintf(out, "Read %s\n", told(g, s))
	s.ReportGaps(out)
	return b, nil
}

// Discard deletes a staged backup. If that fails, a later import or backup in the same directory deletes it.
func (b *File) Discard() { _ = errors.Join(b.file.Close(), os.Remove(b.path)) }

// FillDirectory gives a raft node its log, with the voters and addresses that the staged registry has.
// It calls ready when the log is durable but not in place yet; after that,
// nobody may hold the lock of the directory. above is a fencing token that is known to have been issued, or 0.
func (b *File) FillDirectory(ctx context.Context, c *config.Config, above uint64, ready func() error) error {
	if err := b.begin(); err != nil {
		return err
	}
	above = max(above, b.Registry.HighestGiven())
	to, err := jumpOver(above)
	if err != nil {
		return err
	}
	return restoreNode(ctx, c, b, to, above, ready)
}
