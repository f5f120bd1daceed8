// Command simrun runs the election core in a deterministic simulation with injected faults. It measures
// failover times against an SLA, runs one seed or many, minimizes a failure, checks that runs repeat exactly, and
// checks that injected bugs are caught.
package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/cmd/internal/manpages"
	"github.com/omnirelay/leadership/cmd/internal/repeated"
	"github.com/omnirelay/leadership/cmd/internal/switches"
	"github.com/omnirelay/leadership/internal/system/buildinfo"
)

// Exit codes, as users and scripts rely on them.
const (
	exitPass           = 0
	exitSafety         = 1
	exitLiveness       = 2
	exitSLA            = 3
	exitUnknown        = 4
	exitNondeterminism = 5
	exitUsage          = 64
	exitHarness        = 70
)

const exitCodesHelp = `
Exit codes:
   0  All checks passed.
   1  A safety property was violated.
   2  A liveness property was violated, a failover never ended, or a recovery took longer than --within.
   3  A bound of --sla or --max-lost-leases is broken.
   4  There were too few samples, no seed reached a required event, or a step of a script found no target.
   5  Repeated runs of one seed differed.
  64  The command line, configuration or scenario is invalid.
  70  The simulator or the run's setup failed, or selftest missed a bug.
`

// gcPercent trades memory for speed: runs make much garbage and keep little.
const gcPercent = 400

// ballastBytes counts as live heap, so that small runs are not collected every few milliseconds. Nothing touches it.
const ballastBytes = 16 << 20

func main() {
	debug.SetGCPercent(gcPercent)
	ballast := make([]byte, ballastBytes)
	code := run(os.Args[1:])
	runtime.KeepAlive(ballast)
	os.Exit(code)
}

func run(args []string) int {
	cmd := newCommand()
	cmd.SetArgs(args)
	err := cmd.Execute()
	if err == nil {
		return exitPass
	}
	var ended *endedError
	if errors.As(err, &ended) {
		if ended.why != "" {
			fmt.Fprintln(os.Stderr, "simrun:", ended.why)
		}
		return ended.code
	}
	fmt.Fprintf(os.Stderr, "simrun: %v; see simrun --help\n", err)
	return exitUsage
}

// endedError ends the program with an exit code. Any other error is one of usage.
type endedError struct {
	code int
	why  string // empty: it was said already
}

func (e *endedError) Error() string { return e.why }

func ended(code int, format string, args ...any) error {
	if code == exitPass {
		return nil
	}
	return &endedError{code: code, why: fmt.Sprintf(format, args...)}
}

func newCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "simrun",
		Short: "Test leader election in a deterministic simulation with injected faults",
		Example: `  simrun sla --config leaderd.yaml --sla 'failover.p99<5s'   # verify a bound
  simrun run --scenario incident.yaml                        # play your own script; see simrun run --help
  simrun swarm --seeds 1..100                                # search for bugs with random faults`,
		Version:       buildinfo.Version(),
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.AddCommand(newSLACommand(), newRunCommand(), newSwarmCommand(), newMinimizeCommand(),
		newDeterminismCommand(), newSelftestCommand(), newScenariosCommand(), manpages.Command("simrun"))
	root.AddCommand(&cobra.Command{
		Use: "version", Short: "Print the version of this build", Args: cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) { fmt.Fprintln(cmd.OutOrStdout(), root.Name(), root.Version) },
	})
	root.SetUsageTemplate(root.UsageTemplate() + exitCodesHelp)
	commandline.ExtendDurationFlags(root)
	repeated.Warn(root)
	switches.Plain(root)
	return root
}
