package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/cmd/internal/anystore"
	"github.com/omnirelay/leadership/cmd/internal/systemd"
	"github.com/omnirelay/leadership/internal/member/witness"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// witnessCommand is `omnirelay witness`.
type witnessCommand struct {
	socket, clusterPath string
	flags               witness.Cluster
}

func newWitnessCommand() *cobra.Command {
	w := &witnessCommand{}
	cmd := &cobra.Command{
		Use:   "witness",
		Short: "Report the exits of this machine's members, so that successors need not wait for a lease",
		Long: `Runs the witness of a machine or pod. Members find it through a Unix socket. When the kernel says that a member's
process has exited, the witness ends that member's session, and a successor is elected at once. It needs the CA
certificate, but no certificate of its own. omnirelay run and leaderd start their own witnesses. See docs/build/failover.md#witnesses.`,
		Example: "  omnirelay witness --cluster /etc/omnirelay/cluster.json",
		Args:    cobra.NoArgs,
		RunE:    w.run,
	}
	cmd.Annotations = map[string]string{outlivesReader: ""}
	f := cmd.Flags()
	f.StringVar(&w.socket, "socket", "", "Unix socket to listen on (default: $"+witness.Variable+", then witness in the cluster file, then "+witness.DefaultSocket+")")
	f.StringVar(&w.clusterPath, "cluster", "", clusterUsage)
	f.String("store", "", storeUsage)
	f.String("registry", "", registryUsage)
	f.StringSliceVar(&w.flags.Endpoints, "grpc-url", nil, "gRPC addresses of nodes, such as 127.0.0.1:7412, instead of those in the cluster file")
	f.StringVar(&w.flags.CA, "ca", "", "CA certificate file, instead of ca in the cluster file")
	return cmd
}

func (w *witnessCommand) run(cmd *cobra.Command, _ []string) error {
	if url, err := chooseStore(cmd); err != nil {
		return err
	} else if url != "" {
		return w.runForStore(cmd, url)
	}
	cluster, socketInFile, err := w.cluster()
	if err != nil {
		return err
	}
	if _, err := transport.ReadRoots(cluster.CA); err != nil {
		return err
	}
	listener, logger, err := w.listen(cmd, socketInFile, slog.Any("nodes", cluster.Endpoints))
	if err != nil {
		return err
	}
	standby := &witness.Standby{Cluster: func() witness.Cluster {
		if edited, _, err := w.cluster(); err == nil { // otherwise the addresses from the start are used
			return edited
		}
		return cluster
	}}
	var connecting sync.WaitGroup
	defer connecting.Wait()
	connecting.Go(func() { standby.Run(cmd.Context()) })
	(&witness.Server{Report: standby.Report, Logger: logger}).Serve(cmd.Context(), listener)
	return nil
}

// runForStore reports to a registry in direct mode. It connects for each report.
func (w *witnessCommand) runForStore(cmd *cobra.Command, url string) error {
	s, err := parseStore(cmd, url)
	if err != nil {
		return err
	}
	listener, logger, err := w.listen(cmd, "", slog.String("store", s.String()))
	if err != nil {
		return err
	}
	report := func(ctx context.Context, key witness.Key) ([]uint64, error) {
		return nil, anystore.ReportExit(ctx, s.URL(), key)
	}
	(&witness.Server{Report: report, Logger: logger}).Serve(cmd.Context(), listener)
	return nil
}

// listen opens the socket, and logs where the reports go.
func (w *witnessCommand) listen(cmd *cobra.Command, socketInFile string, target slog.Attr) (*witness.Listener, *slog.Logger, error) {
	socket := cmp.Or(witness.Find(w.socket, socketInFile), witness.DefaultSocket)
	listener, err := witness.Listen(socket)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot listen (see --socket): %w", err)
	}
	logger := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
	logger.Info("listening", slog.String("socket", socket), target)
	systemd.Ready(logger)
	return listener, logger, nil
}

// cluster completes the flags from the cluster file as it is now.
func (w *witnessCommand) cluster() (c witness.Cluster, socket string, err error) {
	file, err := findCluster(w.clusterPath)
	if err != nil {
		return c, "", err
	}
	if c = w.flags; len(c.Endpoints) == 0 {
		c.Endpoints = file.Endpoints()
	}
	if c.CA = cmp.Or(c.CA, file.CA); len(c.Endpoints) == 0 || c.CA == "" {
		return c, "", errors.New("the nodes or the CA are unknown: pass --cluster, set " + client.ClusterVariable + ", or pass --grpc-url and --ca")
	}
	return c, file.Witness, nil
}
