// Package devcluster runs the development cluster of leaderd dev: one process for each node, on this machine.
package devcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/disk"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/internal/text/shellword"
)

// Options are the flags of leaderd dev.
type Options struct {
	Nodes    int
	Dir      string
	BasePort int // 0 picks free ports
	Store    string
	Default  bool // this user's programs find the cluster from every directory, unless they have another one
}

const (
	devReadyWithin = 30 * time.Second
	devStopWithin  = 20 * time.Second
)

// Validate reports the first invalid flag.
func (o *Options) Validate() error {
	if o.Nodes < 1 || o.Nodes > core.MaxReplicas {
		return fmt.Errorf("--nodes %d: must be 1 to %d", o.Nodes, core.MaxReplicas)
	}
	if last := o.BasePort + 10*o.Nodes + 4; o.BasePort < 0 || (o.BasePort > 0 && (o.BasePort < 1024 || last > 65535)) {
		return fmt.Errorf("--base-port %d: must be 0, or 1024 to %d", o.BasePort, 65535-10*o.Nodes-4)
	}
	if !slices.Contains(config.Stores, o.Store) {
		return fmt.Errorf("--store %q: must be one of %s", o.Store, strings.Join(config.Stores, ", "))
	}
	return nil
}

// FreeBasePort is the first base port at or above o.BasePort, by hundreds, of which all ports
// are free, so that a second cluster starts beside the first; 0: there is none.
func (o *Options) FreeBasePort() int {
	for base := o.BasePort; base+10*o.Nodes+4 <= 65535; base += 100 {
		if spawn.AllFree(base, base+10*o.Nodes+4) {
			return base
		}
	}
	return 0
}

// Run starts the nodes, stays until ctx ends, and stops them.
func Run(ctx context.Context, o *Options, out io.Writer) error {
	lock, err := lockDevFolder(o.Dir)
	if err != nil {
		return err
	}
	defer func() { _ = disk.Unlock(lock) }()
	defaults := findDefaultFiles()
	if err := defaults.removeLeftover(o); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(o.Dir, client.ClusterFile)); err != nil && !os.IsNotExist(err) {
		return err
	}
	if err := defaults.checkFolder(o.Dir); err != nil {
		return err
	}
	var store devStore
	if o.Store != config.StoreRaft {
		if store, err = startDevStore(ctx, o); err != nil {
			return err
		}
		defer store.stop()
	}
	cluster, err := newDevCluster(o, store)
	if err != nil {
		return err
	}
	err = cluster.run(ctx, out, o.Default, defaults)
	fmt.Fprintln(out, "stopping")
	return errors.Join(err, cluster.stop())
}

// run starts the nodes and reports those that end, until ctx ends or none is left.
func (c *devCluster) run(ctx context.Context, out io.Writer, usual bool, defaults defaultFiles) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	exits := make(chan *localcluster.Node, len(c.Nodes))
	for _, n := range c.Nodes {
		if err := checkStopped(n); err != nil {
			return err
		}
	}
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
	stopWitness, err := c.serveWitness(file)
	if err != nil {
		fmt.Fprintf(out, "no witness runs, so a crashed member is replaced when its lease expires: %v\n", err)
	} else {
		defer stopWitness()
	}
	described := localcluster.Encode(file)
	reason := errors.New("--dir was given")
	if usual {
		reason = defaults.write(described)
	}
	if reason == nil {
		defer defaults.remove(described, out)
	} else {
		c.printSetting(out, reason)
	}
	page, err := c.servePage()
	if err != nil {
		return err
	}
	defer func() { _ = page.Close() }()
	if err := disk.Replace(c.Path(), 0o600, described); err != nil {
		return err
	}
	c.print(out, page.Link())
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

// checkStopped refuses a node whose address is taken. A node of an earlier start would answer that the cluster is ready.
func checkStopped(n *localcluster.Node) error {
	l, err := net.Listen("tcp", n.HTTP)
	if err != nil {
		return fmt.Errorf("%s cannot start: %w; stop the process that has the port, or choose another --base-port", n.ID, err)
	}
	return l.Close()
}

// printSetting says why the cluster is not the user's default, and how to reach it.
func (c *devCluster) printSetting(out io.Writer, reason error) {
	dir, programs := filepath.Dir(c.Path()), "Programs"
	if isLocalFolder(dir) {
		programs = "Programs that start in " + filepath.Dir(dir) + " use it, and others"
	}
	fmt.Fprintf(out, "This cluster is not your default: %v.\n%s need %s=%s\n\n", reason, programs, client.ClusterVariable, commandline.Quote(dir))
}

func (c *devCluster) print(out io.Writer, link string) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NODE\tPID\tHTTP\tGRPC\tLOG")
	for _, n := range c.Nodes {
		fmt.Fprintf(w, "%s\t%d\thttps://%s\t%s\t%s\n", n.ID, n.PID(), n.HTTP, n.GRPC, n.Log)
	}
	_ = w.Flush()
	if s := c.store.server; s != nil {
		fmt.Fprintf(out, "\nthe registry is stored in %s at %s (pid %d, log %s)\n", s.Kind, s.Address, s.PID, c.store.log)
	}
	fmt.Fprintf(out, "\nready; see %s or try: %s\nCtrl-C stops the cluster\n", link, shellword.Anywhere("omnirelay", "mesh", "leaders", "status", "--cluster", filepath.Dir(c.Path())))
}
