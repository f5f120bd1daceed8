package main

import (
	"context"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/grpclog"

	"github.com/omnirelay/leadership/adapters/commandline"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/telemetry"
)

// handOverWithin bounds a shutdown: what is not handed over by then is led anew
// when the session expires.
const handOverWithin = 10 * time.Second

func newServeCommand() *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:   "serve --config FILE",
		Short: "Run one node",
		Long: `Runs one node, which logs to standard error. docs/configuration.md lists the settings.

SIGTERM or SIGINT stops the node after it has handed over its scopes and the registrar role, which may take
up to ` + handOverWithin.String() + `. SIGHUP reloads the configuration and logs which changes need a restart.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			reload := make(chan os.Signal, 1)
			signal.Notify(reload, syscall.SIGHUP) // from the first moment on it ends nothing
			c, err := loadConfig(path)
			if err != nil {
				return err
			}
			var level slog.LevelVar
			_ = level.UnmarshalText([]byte(c.Log.Level)) // it was checked
			logger := telemetry.NewLogger(os.Stderr, c.Log.Format, &level)
			quietLibraries(logger)
			for _, w := range c.Warnings() {
				logger.Warn("questionable setting", "problem", w.String())
			}
			return serve(cmd.Context(), c, logger.With("node", c.NodeID), func(n *node) { n.reload(cmd.Context(), reload, path, &level) })
		},
	}
	cmd.Flags().StringVar(&path, "config", "", "configuration file")
	_ = cmd.MarkFlagRequired("config")
	return cmd
}

// quietLibraries sends what grpc prints of itself, such as a line
// for every reader that goes away, to where only those who debug look.
func quietLibraries(logger *slog.Logger) {
	lines := slog.NewLogLogger(logger.Handler(), slog.LevelDebug).Writer()
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, lines, lines))
}

// serve runs the node until ctx ends, and then hands over before it stops. beside runs with it.
func serve(ctx context.Context, c *config.Config, logger *slog.Logger, beside func(n *node)) error {
	n, err := newNode(c, logger)
	if err != nil {
		return err
	}
	if err := n.start(); err != nil {
		return err
	}
	defer n.close()
	go beside(n)
	logger.Info("started", "http", c.Listeners.HTTP, "grpc", c.Listeners.GRPC, "peer", c.Listeners.Peer, "version", commandline.Version())
	select {
	case err := <-n.failed:
		return err
	case <-ctx.Done():
	}
	logger.Info("handing over")
	n.front.api.DismissMembers() // members go to other nodes while this one still leads
	handOver, cancel := context.WithTimeout(context.Background(), handOverWithin)
	defer cancel()
	if err := n.host.Shutdown(handOver); err != nil {
		logger.Warn("the handover did not finish; the remaining scopes fail over when this node's lease expires", "error", err)
	} else {
		n.leaveGossip() // only now: who leaves while its lease lives looks like a leader that is gone
	}
	logger.Info("stopped")
	return nil
}
