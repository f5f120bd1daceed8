package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/leaderd/internal/backup"
)

// newStatusCommand shows a cluster that does not answer any more.
func newStatusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status --config FILE",
		Short: "Show the cluster's last stored state, when no node answers",
		Long: `Shows the leaders and nodes as of the registry's last write, without contacting a node. For a cluster that
answers, use omnirelay status.

FILE is a node's configuration. With registry.store raft, the log is read from that node's data directory,
and may lack the newest entries. If several nodes' directories are on this machine, repeat --config for each,
and the most complete log is used. Set MESH_LEADERSHIP__DATADIR to read a directory that has been moved.`,
		Args: cobra.NoArgs,
	}
	return withConfigs(cmd, func(ctx context.Context, configs []*config.Config, _ []string) error {
		return backup.Status(ctx, cmd.OutOrStdout(), configs)
	})
}
