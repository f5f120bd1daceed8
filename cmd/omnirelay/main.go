// Command omnirelay inspects and operates a leadership cluster.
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

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/cmd/internal/anystore"
	"github.com/omnirelay/leadership/cmd/internal/child"
	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/cmd/internal/manpages"
	"github.com/omnirelay/leadership/cmd/internal/ownargs"
	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/cmd/omnirelay/internal/conform"
	"github.com/omnirelay/leadership/internal/member/witness"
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
	ownargs.Mask()
	postponeCollection()
	witness.EnterWith(anystore.PrepareReport)
	supervisor.Enter() // a helper process of omnirelay run goes no further
	if len(os.Args) > 1 && os.Args[1] == child.Command {
		os.Exit(child.Main(os.Args[1:], conform.Relay()))
	}
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// run executes one command line and returns its exit code.
func run(args []string, stdout, stderr io.Writer) int {
	root := commandFor(args)
	chosen, _, _ := root.Find(args) // the execution reports an unknown command
	ending, stderr, flush := prepareProcess(chosen, stderr)
	ctx, stop := signal.NotifyContext(context.Background(), ending...)
	defer stop()
	defer flush()
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitDone
	}
	var settled *exitCode
	if errors.As(err, &settled) && settled.cause == nil {
		return settled.code
	}
	for line := range strings.SplitSeq("omnirelay: "+commandline.Mask(withFlagNames(cmd, err.Error())), "\n") {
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

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "omnirelay",
		Short: "Operate leader elections, and run commands on one host at a time",
		Long: `omnirelay mesh shows and moves the leaders of a mesh, such as those of global-control and of shards.
omnirelay status shows what is wrong and what to do. Start there during an outage.
omnirelay run runs a command on one host at a time, or once per period among all hosts.
omnirelay jobs shows what ran, where, and with what result.

A scope is anything that needs one leader, and a member is a program that can be elected. Elections are recorded
in your database (direct mode: set ` + storeVariable + ` to its URL, or pass --store), or by a cluster of leaderd nodes.

The cluster file lists the nodes and your certificates. It is taken from --cluster, then from
` + client.ClusterVariable + `, then from ` + client.LocalCluster + `, then from ~/.config/omnirelay (on Linux), and finally
from ` + client.SystemCluster + `. Each command presents the least privileged certificate that is sufficient.

Exit codes: 0 done, 1 refused or failed, 2 timed out. omnirelay run has its own exit codes.`,
		Example: `  omnirelay mesh leaders status                                     # who leads each scope
  omnirelay mesh leaders explain --scope global-control             # why that process leads
  omnirelay run --scope billing/worker -- ./worker                  # other hosts stand by

  export ` + storeVariable + `=postgres://app@db/app                      # direct mode needs no cluster
  omnirelay run --scope backup/nightly --once-per 24h -- ./backup   # once a day, on one host
  omnirelay jobs list                                               # the last run of each job`,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	colour := &commandline.Choice{Of: []string{"auto", "always", "never"}}
	root.PersistentFlags().Var(colour, "color", "when to use colours; auto uses them on a terminal unless NO_COLOR is set")
	complete(root, "color", fixed(colour.Of))
	return root
}

func newCommand() *cobra.Command {
	root := newRoot()
	meshRun := newRunCommand()
	meshRun.Short = "The same as omnirelay run"
	mesh := newGroup("mesh", "Work with leaders, scopes, members and nodes",
		newVerbs("leaders", "Show and move leaders", leaderVerbs),
		newVerbs("scopes", "List, declare and retire scopes", scopeVerbs),
		newVerbs("jobs", "The same as omnirelay jobs", jobVerbs),
		newVerbs("peers", "List, cordon and drain members and their processes", peerVerbs),
		newVerbs("assignments", "Place scopes on processes, as a coordinator", assignmentVerbs),
		newVerbs("zones", "List and drain zones", zoneVerbs),
		newVerbs("nodes", "List, add, replace and remove nodes", nodeVerbs),
		pageVerb.command(), meshRun)
	addSection(root, "Commands and Jobs:", newRunCommand(), newVerbs("jobs", "Show the runs of jobs, and correct their records", jobVerbs))
	addSection(root, "Health and Leaders:", healthVerb.command(), mesh)
	root.AddCommand(newInitCommand(), newKeysCommand(), newCertCommand(), newWitnessCommand())
	root.AddCommand(newGuardCommand(), newStoreCommand(), newConformCommand(), newSupportCommand(), manpages.Command("omnirelay"))
	commandline.Complete(root, "")
	return root
}

// addSection adds commands that the help lists under a title, before those that have none.
func addSection(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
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
	if strings.HasSuffix(use, "]...") {
		takes = cobra.ArbitraryArgs
	} else if strings.HasSuffix(use, "...") {
		takes = cobra.MinimumNArgs(1)
	} else if strings.HasSuffix(use, "]") {
		takes = cobra.RangeArgs(arguments(use)-1, arguments(use))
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
