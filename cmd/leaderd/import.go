package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/leaderd/internal/format1"
)

func newImportCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import --config FILE [RAFT.DB ...]",
		Short: "Convert the data of release 0.1 in place",
		Long: `Converts the data of release 0.1: scopes, cordons, terms, fencing tokens, nodes and audit trail. Stop all
nodes, run this command for every node with its usual configuration, and then start the nodes. Repeat --config
for each node whose data directory is on this machine.

With registry.store raft, the nodes' logs may differ, so the command needs all of them. For nodes on other
machines, pass a copy of each one's raft.db, taken after it stopped. Use the same copies on every machine.

Every session ends, elections wait until the old leases have expired, and the fencing counter advances far
beyond every earlier token. The old data is kept, but old nodes can no longer use it. If the command is
interrupted, run it again.`,
		Args: cobra.ArbitraryArgs,
	}
	var o format1.Options
	var longest time.Duration
	jumpFlags(cmd, &o.Above, &longest)
	cmd.Flags().StringArrayVar(&o.Without, "without", nil, "raft node whose raft.db is lost or unreadable; may be repeated")
	cmd.Flags().BoolVar(&o.AcceptLoss, "accept-loss", false, "import even if the logs of half or more of the raft nodes are lost")
	return withConfigs(cmd, func(ctx context.Context, configs []*config.Config, args []string) error {
		for _, c := range configs {
			c.LeaseDuration = max(c.LeaseDuration, longest)
		}
		o.Copies = args
		return changeData(configs, func() error { return format1.Import(ctx, cmd.OutOrStdout(), configs, o) })
	})
}
