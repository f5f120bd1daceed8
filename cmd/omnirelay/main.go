// Command omnirelay asks a running cluster who leads what.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/commandline"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/adapters/terminal"
	"github.com/omnirelay/leadership/internal/manpages"
)

// Exit codes of every command.
const (
	exitDone     = 0
	exitFailed   = 1 // refused, or it cannot be done
	exitTimedOut = 2
)

// errTimedOut marks an error that comes of waiting no longer.
var errTimedOut = errors.New("timed out")

func main() {
	supervisor.Enter() // a helper process of mesh run goes no further
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// run executes one command line and returns its exit code.
func run(args []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	root := newCommand()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exitDone
	}
	var settled *exitCode
	if errors.As(err, &settled) && settled.cause == nil {
		return settled.code
	}
	for line := range strings.SplitSeq("omnirelay: "+err.Error(), "\n") {
		fmt.Fprintln(stderr, terminal.Clean(line)) // nodes may say anything
	}
	if settled != nil {
		return settled.code
	}
	if errors.Is(err, errTimedOut) {
		return exitTimedOut
	}
	return exitFailed
}

func newCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "omnirelay",
		Short: "Shows and changes who leads what in a leadership cluster",
		Long: "Shows and changes who leads what in a leadership cluster: leaders, members, and the nodes that keep the\n" +
			"registry; makes certificates and keys; runs commands only while leading.\n\n" +
			"The cluster is named by --cluster, or by OMNIRELAY_CLUSTER: a cluster.json or its folder. Without either it\n" +
			"is " + client.LocalCluster + ", which `leaderd dev` writes, or else the cluster that it started last. Of the\n" +
			"certificates in the file the one with the least role that will do is shown.\n\n" +
			"Exit codes: 0 done, 1 refused or failed, 2 timed out. Those of `mesh run` are in its own manual.",
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	colour := &commandline.Choice{Of: []string{"auto", "always", "never"}}
	root.PersistentFlags().Var(colour, "color", "colours: auto (on a terminal, unless NO_COLOR is set), always or never")
	complete(root, "color", fixed(colour.Of))
	mesh := newGroup("mesh", "The cluster's control plane",
		newVerbs("leaders", "Who leads what", leaderVerbs),
		newVerbs("scopes", "The scopes that leaders are elected for", scopeVerbs),
		newVerbs("peers", "The members, and who may be elected", peerVerbs),
		newVerbs("nodes", "The nodes that keep the registry", nodeVerbs),
		pageVerb.command(), newRunCommand())
	root.AddCommand(healthVerb.command(), mesh, newKeysCommand(), newCertCommand(), manpages.Command("omnirelay"))
	commandline.Complete(root, "")
	return root
}

// newGroup returns a command that only holds others.
func newGroup(use, short string, commands ...*cobra.Command) *cobra.Command {
	group := &cobra.Command{Use: use, Short: short}
	group.FParseErrWhitelist.UnknownFlags = true // they belong to a command whose name is mistyped, which counts
	group.AddCommand(commands...)
	return group
}

// newLeaf returns a command that takes the arguments which use shows.
func newLeaf(use, short, long, example string, run func(cmd *cobra.Command, args []string) error) *cobra.Command {
	takes := cobra.ExactArgs(arguments(use))
	if strings.HasSuffix(use, "...") {
		takes = cobra.MinimumNArgs(1)
	}
	return &cobra.Command{Use: use, Short: short, Long: long, Example: example, Args: takes, RunE: run}
}

// arguments is the most that a usage line allows: the words between the name and the first flag.
func arguments(use string) int {
	if strings.HasSuffix(use, "...") {
		return math.MaxInt
	}
	words, _, _ := strings.Cut(use, "--")
	return len(strings.Fields(strings.TrimSuffix(words, "("))) - 1
}

// hint is a command of ours that can be pasted where this one was typed.
func hint(args ...string) string { return "`" + commandline.Here("omnirelay", args...) + "`" }
