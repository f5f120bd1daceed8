package main

import (
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/leaderd/internal/backup"
)

func newFenceCommand() *cobra.Command {
	var path string
	var longest time.Duration
	var yes bool
	var o backup.JumpOptions
	jump := &cobra.Command{
		Use:   "jump --config FILE",
		Short: "Resume after data loss, with fencing tokens above all earlier ones",
		Long: `Resumes a registry that may have lost writes: after the store lost data, after you restored the store or the
data directories with other tools, or after all raft data was lost. Every session ends, and the fencing
counter advances far beyond every token issued so far. You do not need this after leaderd restore, which
advances the counter itself.

With registry.store raft, stop all nodes, run this command for each of them, and then start them. With other
stores, run it once; the nodes may keep running.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := config.Load(path, os.Environ())
			if err != nil {
				return err
			}
			c.LeaseDuration = max(c.LeaseDuration, longest)
			return changeData([]*config.Config{c}, func() error { return backup.Jump(cmd.Context(), consoleOf(cmd, yes), c, o) })
		},
	}
	jump.Flags().StringVar(&path, "config", "", "configuration file of a node")
	jump.Flags().BoolVar(&o.Force, "force", false, "jump even if the external store shows no sign of data loss")
	jump.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation")
	jumpFlags(jump, &o.Above, &longest)
	_ = jump.MarkFlagRequired("config")
	fence := &cobra.Command{Use: "fence", Short: "Manage the fencing counter"}
	fence.AddCommand(jump)
	return fence
}

// jumpFlags adds the flags by which an operator tells what a log or a backup may not know.
func jumpFlags(cmd *cobra.Command, above *uint64, longest *time.Duration) {
	cmd.Flags().Uint64Var(above, "above", 0, "highest fencing token that any resource has seen; new tokens will be above it")
	cmd.Flags().DurationVar(longest, "longest-lease", 0, "longest TTL of any member whose session may be missing from the data; elections wait at least this long (default: leaseDuration)")
}

func consoleOf(cmd *cobra.Command, yes bool) backup.Console {
	return backup.Console{In: cmd.InOrStdin(), Out: cmd.OutOrStdout(), Yes: yes}
}
