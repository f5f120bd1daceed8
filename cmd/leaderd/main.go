// Command leaderd is one node of the leadership service.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/commandline"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core/log/raft"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/manpages"
)

// Exit codes.
const (
	exitFailed = 1
	// exitReplaced: the node was removed from its cluster, or lost its log and must be
	// replaced. To start it again is of no use.
	exitReplaced = 3
	exitUsage    = 64
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	err := newCommand().ExecuteContext(ctx)
	if err == nil {
		return
	}
	var problems config.Problems
	if errors.As(err, &problems) {
		fmt.Fprintln(os.Stderr, problems) // each line names its place
		os.Exit(exitFailed)
	}
	fmt.Fprintln(os.Stderr, "leaderd:", err)
	var usage *commandline.UsageError
	if errors.As(err, &usage) {
		os.Exit(exitUsage)
	}
	if errors.Is(err, replica.ErrRemoved) || errors.Is(err, raft.ErrLostLog) {
		os.Exit(exitReplaced)
	}
	os.Exit(exitFailed)
}

func newCommand() *cobra.Command {
	root := &cobra.Command{
		Use:           "leaderd",
		Short:         "Elects one leader per scope and lets everybody watch",
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.AddCommand(newServeCommand(), newDevCommand(), newConfigCommand())
	root.AddCommand(newFenceCommand(), newStatusCommand(), newBackupCommand(), newRestoreCommand(), newPostgresCommand(), newMigrateCommand(), manpages.Command("leaderd"))
	commandline.Complete(root, fmt.Sprintf("protocol %d, ", registry.ProtocolVersion))
	return root
}
