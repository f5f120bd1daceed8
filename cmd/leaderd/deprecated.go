package main

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/commandline"
	"github.com/omnirelay/leadership/internal/legacy/migrate"
	"github.com/omnirelay/leadership/internal/tool/backup"
)

// newMigrateCommand returns the hidden command that moves a registry to another store.
//
// Deprecated: use leaderd backup and leaderd restore, which it calls.
func newMigrateCommand() *cobra.Command {
	var from, to []string
	var reopen, adopt, yes bool
	command := &cobra.Command{
		Use: "migrate --from FILE [--from FILE ...] --to FILE [--to FILE ...]", Hidden: true, Args: cobra.NoArgs,
		Short: "Move the registry to another store (deprecated: use backup and restore)",
		Long: `Closes the source, backs it up, and restores the backup into the target. Every session ends, and
fencing tokens continue far above all earlier ones. Deprecated: use leaderd backup and leaderd restore.

Each FILE is a node's configuration; the environment is not read. For raft, stop the nodes and give the
files of all of them (for a source, a majority is enough). For other stores, one file is enough.
Data directories keep their former contents in ` + migrate.AsideName + `.

If the command is interrupted, repeat it. Until the restore has begun, --reopen --from FILE returns the
source to service instead. On other machines, --adopt --to FILE prepares a node's data directory.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if reopen && adopt || (len(from) == 0) != adopt || (len(to) == 0) != reopen {
				return &commandline.UsageError{Err: errors.New("give --from and --to, or --reopen with only --from, or --adopt with only --to")}
			}
			source, err := backup.LoadConfigs(from, nil)
			if err != nil {
				return err
			}
			target, err := backup.LoadConfigs(to, nil)
			if err != nil {
				return err
			}
			return changeData(slices.Concat(source, target), func() error {
				switch {
				case reopen:
					return migrate.Reopen(cmd.Context(), consoleOf(cmd, yes), source)
				case adopt:
					return migrate.Adopt(cmd.Context(), consoleOf(cmd, yes), target)
				}
				return migrate.Run(cmd.Context(), consoleOf(cmd, yes), source, target)
			})
		},
	}
	f := command.Flags()
	f.StringArrayVar(&from, "from", nil, "configuration file of a source node; may be repeated")
	f.StringArrayVar(&to, "to", nil, "configuration file of a target node; may be repeated")
	f.BoolVar(&yes, "yes", false, "do not ask for confirmation")
	f.BoolVar(&reopen, "reopen", false, "undo a migration whose restore has not begun")
	f.BoolVar(&adopt, "adopt", false, "prepare a node's data directory for the store that the registry moved to")
	return command
}
