package format1

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/leaderd/internal/backup"
	"github.com/omnirelay/leadership/core/registry"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/storage/oldlayout"
)

// fillStore fills an external store whose log is closed with [oldlayout.Importing], and opens it. Elections wait at least for
// lease.
func fillStore(ctx context.Context, staged *backup.File, c *config.Config, above uint64, lease time.Duration) error {
	waiting := *c
	waiting.LeaseDuration = max(c.LeaseDuration, lease)
	return backup.WithStore(ctx, c, func(s backup.Store) error {
		_, err := backup.RestoreStore(ctx, s, &waiting, staged, above)
		return err
	})
}

// storeStatus describes the log in an external store.
type storeStatus struct {
	Server   string             // the identity of the server that answered
	Registry *registry.Registry // nil while the log is closed with [oldlayout.Importing]
}

// readStore reads the log in the external store of a configuration.
func readStore(ctx context.Context, c *config.Config) (status storeStatus, err error) {
	err = backup.WithStore(ctx, c, func(s backup.Store) error {
		reply, err := backup.Ask(ctx, s, &corestore.Call{Confirm: &corestore.Confirm{}})
		if status.Server = reply.Identity; err != nil || oldlayout.IsImporting(reply.Lead.GetClosed()) {
			return err
		}
		log, err := backup.ReadLog(ctx, s)
		if err == nil {
			status.Registry = log.Registry
		}
		return err
	})
	return status, err
}
