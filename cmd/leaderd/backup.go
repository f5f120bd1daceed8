package main

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/cmd/leaderd/internal/backup"
	"github.com/omnirelay/leadership/internal/storage/storeurl"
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
and the most complete log is used.

For a registry in direct mode, leave out --config, and set ` + storeurl.Variable + ` to its URL. Any cluster of nodes can
restore that backup.`,
		Args: cobra.ExactArgs(1),
	}
	f := cmd.Flags()
	paths := f.StringArray("config", nil, "configuration file of a node; may be repeated")
	url := f.String("store", "", "URL of a registry in direct mode, instead of --config (default $"+storeurl.Variable+")")
	registry := f.String("registry", "", "in direct mode, the registry's schema or key prefix (default $"+storeurl.RegistryVariable+")")
	closing := f.Bool("close", false, "in direct mode, first close the registry for good, to move it to a cluster of nodes")
	cmd.MarkFlagsMutuallyExclusive("config", "store")
	cmd.MarkFlagsMutuallyExclusive("config", "registry")
	cmd.MarkFlagsMutuallyExclusive("config", "close")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		switch variable := os.Getenv(storeurl.Variable); {
		case f.Changed("store"), f.Changed("config"):
			return nil
		case variable != "":
			return f.Set("store", variable)
		}
		return cmd.MarkFlagRequired("config")
	}
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		out, stream := cmd.OutOrStdout(), io.Writer(nil)
		if args[0] == "-" {
			out, stream = cmd.ErrOrStderr(), out
		}
		configs, err := backup.LoadConfigs(*paths, os.Environ())
		switch {
		case err != nil:
			return err
		case stream != nil && terminal.Is(stream):
			return errors.New("standard output is a terminal, which would damage the backup; redirect it to a file, and run ssh, docker exec or kubectl exec without -t")
		case f.Changed("registry") && strings.TrimSpace(*registry) == "":
			return storeurl.ErrEmptyFlag
		case f.Changed("store"):
			return backup.SaveDirect(cmd.Context(), out, *url, *registry, *closing, args[0], stream)
		case stream != nil:
			return backup.SaveTo(cmd.Context(), out, configs, stream)
		}
		return backup.Save(cmd.Context(), out, configs, args[0])
	}
	return cmd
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
