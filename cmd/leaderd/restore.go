package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/cmd/leaderd/internal/archive"
	"github.com/omnirelay/leadership/cmd/leaderd/internal/backup"
)

func newRestoreCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore --config FILE {BACKUP | --name NAME | --list | --empty}",
		Short: "Restore a backup into an empty store of any kind",
		Long: `Restores the file BACKUP, which may come from any kind of store, into the store that the configuration FILE
names. An existing registry is never overwritten. Stop the nodes first. If BACKUP is -, the backup is read from
standard input.

--list shows the backups that the cluster has taken of itself, in the place that the setting backup names, and
--name restores one of them. Choose by the scopes, jobs and records: the newest may be of an empty cluster.

Nodes without data do not start an empty cluster while that place holds backups of theirs. To start empty on
purpose, restore with --empty. Finished jobs can then run again.

To rehearse a restore, create a cluster with another id and its own certificates, and restore a file with
--from-cluster. Never let real workers use it: resources would refuse production's lower fencing tokens.

Every session ends, and the fencing counter advances far beyond every earlier token, so guards reject former
leaders. For tokens issued after the backup, this relies on this machine's clock; to be safe, pass the highest
token that you know with --above. Elections wait for the longest TTL among the backup's sessions, leaseDuration
and --longest-lease.

With registry.store raft, restore the same file on every node that you can reach before you start any of them.
A majority of the nodes is enough. Repeat --config for each node whose data directory is on this machine.
With other stores, one configuration is enough.`,
		Args: cobra.MaximumNArgs(1),
	}
	var above uint64
	var longest time.Duration
	jumpFlags(cmd, &above, &longest)
	list := cmd.Flags().Bool("list", false, "list the cluster's own backups, and restore nothing")
	name := cmd.Flags().String("name", "", "restore the backup that --list shows under this name")
	empty := cmd.Flags().Bool("empty", false, "restore an empty registry instead of a backup")
	from := cmd.Flags().String("from-cluster", "", "accept a BACKUP of the cluster with this id, and restore it under the configuration's clusterId")
	cmd.MarkFlagsMutuallyExclusive("list", "name", "empty", "from-cluster")
	return withConfigs(cmd, func(ctx context.Context, configs []*config.Config, args []string) error {
		out, named := cmd.OutOrStdout(), cmd.Flags().Changed("name")
		switch {
		case len(args) > 0 && (*list || named || *empty):
			return &commandline.UsageError{Err: fmt.Errorf("the file %q was given together with --list, --name or --empty; use only one of them", args[0])}
		case *from == configs[0].ClusterID:
			return &commandline.UsageError{Err: fmt.Errorf("--from-cluster and clusterId are both %s; for a rehearsal, use a configuration with another clusterId, and otherwise omit the flag", *from)}
		case *list:
			return archive.List(ctx, out, configs[0])
		case len(args) == 0 && !named && !*empty:
			return askForName(ctx, out, configs[0])
		}
		for _, c := range configs {
			c.LeaseDuration = max(c.LeaseDuration, longest)
		}
		return changeData(configs, func() error {
			switch {
			case named:
				return archive.Restore(ctx, out, configs, *name, above)
			case *empty:
				return backup.RestoreEmpty(ctx, out, configs, above)
			}
			return restoreFile(ctx, cmd, configs, *from, args[0], above)
		})
	})
}

// askForName lists the choices, and fails. A script whose variable for the backup is empty must not go on to start the nodes.
func askForName(ctx context.Context, out io.Writer, c *config.Config) error {
	if c.Backup.Place() == "" {
		return &commandline.UsageError{Err: errors.New("BACKUP is missing; give the path of a backup, or - for standard input")}
	}
	if err := archive.List(ctx, out, c); err != nil {
		return err
	}
	return &commandline.UsageError{Err: errors.New("nothing was restored; choose a backup with --name NAME, or give the path of a file")}
}

func restoreFile(ctx context.Context, cmd *cobra.Command, configs []*config.Config, from, path string, above uint64) error {
	switch _, err := os.Stat(path); {
	case path == "-" && terminal.Is(os.Stdin):
		return errors.New("standard input is a terminal; redirect it from a backup, " +
			"and run docker or kubectl with -i and without -t")
	case path == "-":
		return backup.RestoreRenamed(ctx, cmd.OutOrStdout(), configs, from, "standard input", cmd.InOrStdin(), above)
	case errors.Is(err, fs.ErrNotExist) && configs[0].Backup.Place() != "":
		return fmt.Errorf("%w; for a backup that --list shows, use --name", err)
	}
	return backup.Restore(ctx, cmd.OutOrStdout(), configs, from, path, above)
}
