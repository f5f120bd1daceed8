package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/commandline"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/disk"
	"github.com/omnirelay/leadership/adapters/localcluster"
	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/core"
)

// devOptions are the flags of leaderd dev.
type devOptions struct {
	nodes    int
	dir      string
	basePort int
	store    string
	usual    bool // no dir was named: this user's programs find the cluster from every folder
}

const (
	devReadyWithin = 30 * time.Second
	devStopWithin  = 20 * time.Second
)

func newDevCommand() *cobra.Command {
	var o devOptions
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a development cluster on this machine, with generated certificates and example scopes",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.validate(); err != nil {
				return &commandline.UsageError{Err: err}
			}
			if !cmd.Flags().Changed("base-port") {
				o.basePort = o.freeBase()
			}
			o.usual = !cmd.Flags().Changed("dir")
			return runDev(cmd.Context(), &o, cmd.OutOrStdout())
		},
	}
	cmd.Flags().IntVar(&o.nodes, "nodes", 3, "number of nodes")
	cmd.Flags().StringVar(&o.dir, "dir", ".dev", "directory for configurations, certificates, data and logs; without this flag, your programs find the cluster from any directory")
	cmd.Flags().IntVar(&o.basePort, "base-port", 7400, "node N listens on this port plus 10N+1 (HTTP), +2 (gRPC), +3 (peer) and +4 (gossip), and an external store on the port itself; 0 picks free ports; without this flag, the next free hundred is used if a port is taken")
	cmd.Flags().StringVar(&o.store, "store", config.StoreRaft, "where to store the registry: raft (on the nodes), or a private etcd, postgres, redis or s3 server that this command starts")
	return cmd
}

func (o *devOptions) validate() error {
	if o.nodes < 1 || o.nodes > core.MaxReplicas {
		return fmt.Errorf("--nodes %d: must be 1 to %d", o.nodes, core.MaxReplicas)
	}
	if last := o.basePort + 10*o.nodes + 4; o.basePort < 0 || (o.basePort > 0 && (o.basePort < 1024 || last > 65535)) {
		return fmt.Errorf("--base-port %d: must be 0, or 1024 to %d", o.basePort, 65535-10*o.nodes-4)
	}
	if !slices.Contains(config.Stores, o.store) {
		return fmt.Errorf("--store %q: must be one of %s", o.store, strings.Join(config.Stores, ", "))
	}
	return nil
}

// freeBase is the first base port at or above o.basePort, by hundreds, of which all ports
// are free, so that a second cluster starts beside the first; 0: there is none.
func (o *devOptions) freeBase() int {
	for base := o.basePort; base+10*o.nodes+4 <= 65535; base += 100 {
		if spawn.AllFree(base, base+10*o.nodes+4) {
			return base
		}
	}
	return 0
}

// runDev starts the nodes, stays until ctx ends, and stops them.
func runDev(ctx context.Context, o *devOptions, out io.Writer) error {
	lock, err := lockDevFolder(o.dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := os.Remove(filepath.Join(o.dir, client.ClusterFile)); err != nil && !os.IsNotExist(err) {
		return err
	}
	var store devStore
	if o.store != config.StoreRaft {
		if store, err = startDevStore(ctx, o); err != nil {
			return err
		}
		defer store.stop()
	}
	cluster, err := newDevCluster(o, store)
	if err != nil {
		return err
	}
	err = cluster.run(ctx, out, o.usual)
	fmt.Fprintln(out, "stopping")
	return errors.Join(err, cluster.stop())
}

// run starts the nodes and reports those that end, until ctx ends or none is left.
func (c *devCluster) run(ctx context.Context, out io.Writer, usual bool) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	exits := make(chan *localcluster.Node, len(c.Nodes))
	for _, n := range c.Nodes {
		if err := n.Start(self); err != nil {
			return err
		}
		go func() { <-n.Done(); exits <- n }()
	}
	ready, err := c.awaitReady(ctx, exits)
	if err != nil || !ready {
		return err
	}
	file := c.File()
	file.Store = c.store.server
	described := localcluster.Encode(file)
	if usual {
		if err := tellUser(described); err != nil {
			fmt.Fprintf(out, "programs in other directories need this setting to find the cluster: %s=%q: %v\n", client.ClusterVariable, c.Path(), err)
		}
	}
	page, err := c.servePage()
	if err != nil {
		return err
	}
	defer func() { _ = page.Close() }()
	if err := disk.Replace(c.Path(), 0o600, described); err != nil {
		return err
	}
	c.print(out, page.Addr)
	for range c.Nodes {
		select {
		case <-ctx.Done():
			return nil
		case n := <-exits:
			fmt.Fprintf(out, "%s (pid %d) ended: %s; it will not be restarted, see %s\n", n.ID, n.PID(), n.State(), n.Log)
		}
	}
	return nil
}

func (c *devCluster) print(out io.Writer, page string) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NODE\tPID\tHTTP\tGRPC\tLOG")
	for _, n := range c.Nodes {
		fmt.Fprintf(w, "%s\t%d\thttps://%s\t%s\t%s\n", n.ID, n.PID(), n.HTTP, n.GRPC, n.Log)
	}
	_ = w.Flush()
	if s := c.store.server; s != nil {
		fmt.Fprintf(out, "\nthe registry is stored in %s at %s (pid %d, log %s)\n", s.Kind, s.Address, s.PID, c.store.log)
	}
	fmt.Fprintf(out, "\nready; see http://%s, or try: %s\nCtrl-C stops the cluster\n", page, commandline.Anywhere("omnirelay", "mesh", "leaders", "status", "--cluster", filepath.Dir(c.Path())))
}
