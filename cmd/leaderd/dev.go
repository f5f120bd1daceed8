package main

import (
	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/cmd/leaderd/internal/devcluster"
	"github.com/omnirelay/leadership/internal/system/lifeline"
)

func newDevCommand() *cobra.Command {
	var o devcluster.Options
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a development cluster on this machine, with generated certificates and example scopes",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.Validate(); err != nil {
				return &commandline.UsageError{Err: err}
			}
			if !cmd.Flags().Changed("base-port") {
				o.BasePort = o.FreeBasePort()
			}
			o.Default = !cmd.Flags().Changed("dir")
			ctx, stop := lifeline.UntilHangup(cmd.Context()) // the server of --store does not watch its parent
			defer stop()
			return devcluster.Run(ctx, &o, cmd.OutOrStdout())
		},
	}
	cmd.Flags().IntVar(&o.Nodes, "nodes", 3, "number of nodes")
	cmd.Flags().StringVar(&o.Dir, "dir", ".dev", "directory for configurations, certificates, data and logs; without this flag, your programs find the cluster from any directory while it runs, unless another default cluster file exists")
	cmd.Flags().IntVar(&o.BasePort, "base-port", 7400, "node N listens on this port plus 10N+1 (HTTP), +2 (gRPC), +3 (peer) and +4 (gossip), and an external store on the port itself; 0 picks free ports; without this flag, the next free hundred is used if a port is taken")
	cmd.Flags().StringVar(&o.Store, "store", config.StoreRaft, "where to store the registry: raft (on the nodes), or a private etcd, postgres, redis or s3 server that this command starts")
	return cmd
}
