package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/terminal"
	"github.com/omnirelay/leadership/core/registry"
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
		return readRegistry(ctx, configs, func(log *standingLog) error {
			return showPicture(cmd.OutOrStdout(), placeOf(configs[0]), log.registry)
		})
	})
}

// showPicture says first that it is old.
func showPicture(out io.Writer, place string, g *registry.Registry) error {
	clock := func(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339) }
	fmt.Fprintf(out, "STALE: cluster %s as of %s, revision %d, read from %s. Later changes are not shown.\n\n", g.ClusterID(), clock(g.History().Last().GetWallNs()), g.Revision(), place)
	nodes := terminal.NewTable("NODE", "STAGE", "PEER", "GRPC")
	for _, n := range g.Nodes() {
		nodes.Add(terminal.Text(cmp.Or(n.Name, "-"), n.Stage.String(), n.PeerAddress, n.GRPCAddress)...)
	}
	scopes := terminal.NewTable("SCOPE", "LEADER", "TERM", "FENCE", "SINCE")
	for _, s := range g.Scopes() {
		row := terminal.Text(s.Spec.Id, "nobody", "-", "-", clock(s.VacantSinceWall))
		if s.Led {
			row = terminal.Text(s.Spec.Id, s.Leader.LeaderID, fmt.Sprint(s.Leader.Term), fmt.Sprint(s.Leader.Fence), clock(s.Leader.IssuedAtWall))
		}
		scopes.Add(row...)
	}
	colours := terminal.Colours("auto", out)
	if err := nodes.Write(out, colours); err != nil {
		return err
	}
	fmt.Fprintln(out)
	return scopes.Write(out, colours)
}
