package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/singleflight"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/internal/commandline"
)

// BootstrapCheck returns the function for node.WithBootstrapCheck. It fails if the place holds a backup with the cluster's id,
// verified or not, or cannot be listed. After it has seen a backup it always fails, so that a volume that is unmounted later
// does not start an empty cluster. The function is not safe for concurrent use.
func BootstrapCheck(c *config.Config) func(context.Context) error {
	var listing singleflight.Group // a dead mount ignores the context, and must not get a goroutine for each check
	var found bool
	return func(ctx context.Context) (err error) {
		if !found {
			select {
			case result := <-listing.DoChan("", func() (any, error) { return holdsBackup(ctx, c) }):
				found, err = result.Val == true, result.Err
			case <-ctx.Done():
				err = errors.New("it does not answer")
			}
		}
		switch {
		case found:
			return fmt.Errorf("%s holds backups of cluster %s", c.Backup.Place(), c.ClusterID)
		case err != nil:
			return fmt.Errorf("%s may hold backups of cluster %s (%s). Repair that first; the node keeps checking, and continues if it finds none",
				c.Backup.Place(), c.ClusterID, commandline.Mask(err.Error()))
		}
		return nil
	}
}

func holdsBackup(ctx context.Context, c *config.Config) (found bool, err error) {
	err = withPlace(&c.Backup, func(p place) error {
		entries, _, err := readCatalog(ctx, p, c.ClusterID)
		found = slices.ContainsFunc(entries, func(e *entry) bool { return e.size > 0 })
		return err
	})
	return found, err
}
