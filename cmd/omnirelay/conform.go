package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/cmd/omnirelay/internal/conform"
)

func newConformCommand() *cobra.Command {
	var o conform.Options
	cmd := newLeaf("conform [flags] -- COMMAND...", "Test a member, written in any language, against the rules",
		`Tests a member against the rules of docs/build/members.md, and names each rule that it breaks. It needs no
cluster. For each scenario it starts COMMAND and plays three nodes, which delay and lose acknowledgements,
reorder views, fail, and request handovers. It also pauses the process.

The member finds the nodes in the cluster file $OMNIRELAY_CLUSTER. It must campaign for $`+conform.ScopeVariable+` with
a TTL of $`+conform.TTLVariable+` milliseconds, and use these lines on its standard streams:

  start FENCE   Print this when the work starts. The work must then block until it reads finish.
  check         When you read this, print "yes SCOPE FENCE" if the work may act now, and otherwise "no".
  finish        When you read this, let the work return.

With --jobs, it tests the rules of jobs instead. The member must call the job of that scope once, with the
key $`+conform.KeyVariable+` and the same work, and go on answering check after that call has returned.

With --try-locks, $`+conform.TryVariable+` is set. The member must then try once to lock the scope without waiting,
print busy if it gives up, and go on answering check.

With --direct, it tests a package in direct mode. The member must use the store $`+conform.StoreVariable+`, and
start $OMNIRELAY_PROGRAM as its child. The rules failover and renewal do not apply.

A slow machine cannot fail a correct member: a scenario that was disturbed is repeated with twice the TTL.

Exit codes: 0 the member passed, 1 it broke a rule or the arguments are invalid, 2 a scenario had no verdict.`,
		`  omnirelay conform -- python3 member.py
  omnirelay conform --rule send-time --rule failover -- java -jar member.jar`,
		func(cmd *cobra.Command, args []string) error {
			o.Command = args
			var results []conform.Result
			err := conform.Run(cmd.Context(), o, func(r conform.Result) {
				repeated := slices.ContainsFunc(results, func(earlier conform.Result) bool { return earlier.Log == r.Log })
				printScenario(cmd.OutOrStdout(), r, !repeated)
				results = append(results, r)
			})
			if err != nil {
				return err
			}
			return summarizeScenarios(cmd.OutOrStdout(), results)
		})
	flags := cmd.Flags()
	flags.SetInterspersed(false)
	flags.StringSliceVar(&o.Rules, "rule", nil, "test only this rule; can be repeated")
	flags.BoolVar(&o.Direct, "direct", false, "test a package in direct mode, through its child process")
	flags.BoolVar(&o.Jobs, "jobs", false, "test the caller of a job, under the rules of jobs")
	flags.BoolVar(&o.TryLocks, "try-locks", false, "test a lock that must not wait, under each kind of cordon")
	cmd.MarkFlagsMutuallyExclusive("jobs", "try-locks")
	flags.DurationVar(&o.TTL, "ttl", time.Second, "the TTL with which each scenario is tried first")
	flags.DurationVar(&o.Timeout, "timeout", 2*time.Minute, "how long the member may take to start, or to answer a line")
	flags.IntVar(&o.Parallel, "parallel", 4, "how many scenarios run at a time")
	complete(cmd, "rule", fixed(conform.RuleNames()))
	return cmd
}

func printScenario(w io.Writer, r conform.Result, withLog bool) {
	verdicts := map[conform.Verdict]string{
		conform.Passed: "ok", conform.Skipped: "skipped", conform.Undecided: "unknown", conform.Broken: "BROKEN",
	}
	fmt.Fprintf(w, "%-8s %-14s %s\n", verdicts[r.Verdict], r.Rule, r.Scenario)
	if r.Detail != "" {
		fmt.Fprintf(w, "%8s %s\n", "", terminal.Clean(r.Detail))
	}
	if !withLog {
		return
	}
	for line := range strings.Lines(r.Log) {
		fmt.Fprintf(w, "%8s stderr: %.300s\n", "", terminal.Clean(strings.TrimSpace(line)))
	}
}

// summarizeScenarios returns the error that sets the exit code.
func summarizeScenarios(w io.Writer, results []conform.Result) error {
	var broken, untested []string
	count := map[conform.Verdict]int{}
	for _, r := range results {
		count[r.Verdict]++
		if r.Verdict == conform.Broken && !slices.Contains(broken, string(r.Rule)) {
			broken = append(broken, string(r.Rule))
		}
		if r.Verdict == conform.Undecided && !slices.Contains(untested, string(r.Rule)) {
			untested = append(untested, string(r.Rule))
		}
	}
	undecided := fmt.Sprintf("%d of %d scenarios had no verdict, so these rules were not fully tested: %s",
		count[conform.Undecided], len(results), strings.Join(untested, ", "))
	switch {
	case len(broken) > 0 && len(untested) > 0:
		return fmt.Errorf("%s; the member breaks these rules of docs/build/members.md: %s", undecided, strings.Join(broken, ", "))
	case len(broken) > 0:
		return fmt.Errorf("the member breaks these rules of docs/build/members.md: %s", strings.Join(broken, ", "))
	case count[conform.Undecided] > 0:
		cause := fmt.Errorf("%s; see above", undecided)
		return &exitCode{code: exitTimedOut, cause: cause}
	}
	_, err := fmt.Fprintf(w, "The member passed %d of %d scenarios, and broke no rule.\n", count[conform.Passed], len(results))
	return err
}
