package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/cmd/leaderd/internal/backup"
)

func newRestoreCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore --config FILE BACKUP",
		Short: "Restore a backup into an empty store of any kind",
		Long: `Restores the file BACKUP, which may come from any kind of store, into the store that the configuration FILE
names. An existing registry is never overwritten. Stop the nodes first. If BACKUP is -, the backup is read from
standard input.

Every session ends, and the fencing counter advances far beyond every earlier token, so guards reject former
leaders. For tokens issued after the backup, this relies on this machine's clock; to be safe, pass the highest
token that you know with --above. Elections wait for the longest TTL among the backup's sessions, leaseDuration
and --longest-lease.

With registry.store raft, restore the same file on every node that you can reach before you start any of them.
A majority of the nodes is enough. Repeat --config for each node whose data directory is on this machine.
With other stores, one configuration is enough.`,
		Args: cobra.ExactArgs(1),
	}
	var above uint64
	var longest time.Duration
	jumpFlags(cmd, &above, &longest)
	return withConfigs(cmd, func(ctx context.Context, configs []*config.Config, args []string) error {
		for _, c := range configs {
			c.LeaseDuration = max(c.LeaseDuration, longest)
		}
		return changeData(configs, func() error {
			switch {
			case args[0] != "-":
				return backup.Restore(ctx, cmd.OutOrStdout(), configs, args[0], above)
			case terminal.Is(os.Stdin):
				return errors.New("standard input is a terminal; redirect it from a backup, " +
					"and run docker or kubectl with -i and without -t")
			}
			return backup.RestoreFrom(ctx, cmd.OutOrStdout(), configs, "standard input", cmd.InOrStdin(), above)
		})
	})
}
