package main

import (
	"context"
	"errors"
	"os"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/terminal"
	"github.com/omnirelay/leadership/internal/tool/backup"
)

func newBackupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup --config FILE BACKUP",
		Short: "Back up the registry to a file, from any store",
		Long: `Writes a consistent copy of the registry to the file BACKUP: scopes, fencing tokens, nodes and audit trail. The
nodes may be running or stopped. An older backup at that path is replaced; a newer backup or any other file is
refused. Audit records that are missing or damaged are reported and left out. If BACKUP is -, the backup goes to
standard output and the report to standard error.

FILE is a node's configuration. With registry.store raft, the log is read from that node's data directory,
and may lack the newest entries. If several nodes' directories are on this machine, repeat --config for each,
and the most complete log is used.`,
		Args: cobra.ExactArgs(1),
	}
	return withConfigs(cmd, func(ctx context.Context, configs []*config.Config, args []string) error {
		switch {
		case args[0] != "-":
			return backup.Save(ctx, cmd.OutOrStdout(), configs, args[0])
		case terminal.Is(cmd.OutOrStdout()):
			return errors.New("standard output is a terminal, which would damage the backup; redirect it to a file, and run ssh, docker exec or kubectl exec without -t")
		}
		return backup.SaveTo(ctx, cmd.ErrOrStderr(), configs, cmd.OutOrStdout())
	})
}

// withConfigs completes a command that is given the configurations of nodes of one registry.
func withConfigs(cmd *cobra.Command, run func(ctx context.Context, configs []*config.Config, args []string) error) *cobra.Command {
	paths := cmd.Flags().StringArray("config", nil, "configuration file of a node; may be repeated")
	_ = cmd.MarkFlagRequired("config") // it is there
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		configs, err := backup.LoadConfigs(*paths, os.Environ())
		if err != nil {
			return err
		}
		return run(cmd.Context(), configs, args)
	}
	return cmd
}
