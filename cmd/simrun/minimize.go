package main

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/cmd/simrun/internal/minimize"
	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/sim"
	"github.com/omnirelay/leadership/sim/check"
)

// maxTries is the limit of --tries.
const maxTries = 10_000

type minimizeFlags struct {
	worldFlags
	tries, jobs int
	budget      time.Duration
	out         string
}

func newMinimizeCommand() *cobra.Command {
	var f minimizeFlags
	cmd := &cobra.Command{
		Use:   "minimize",
		Short: "Shrink a failing run while the same property fails",
		Long: `Drop faults, members, scopes, operator commands and time from a failing run while the same property fails.
The result is printed as a YAML file that simrun run --scenario repeats, without the fields that have their defaults.
Progress goes to standard error.`,
		Example: "  simrun minimize --seed 42 --scenario registrar-churn > small.yaml\n  simrun run --scenario small.yaml --trace",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.register(cmd)
	f.registerSeed(cmd)
	cmd.Flags().IntVar(&f.tries, "tries", 20, "number of seeds to try with each smaller scenario; raise it for a rare failure")
	cmd.Flags().IntVar(&f.jobs, "jobs", defaultJobs(), "number of seeds to run in parallel")
	cmd.Flags().DurationVar(&f.budget, "budget", 2*time.Minute, "stop with the smallest run so far after this much real time")
	cmd.Flags().StringVar(&f.out, "out", "", "directory for minimized.yaml, with that run's report, explanation and HTML timeline")
	return cmd
}

func (f *minimizeFlags) run(cmd *cobra.Command) error {
	if f.tries < 1 || f.tries > maxTries || f.jobs < 1 || f.jobs > maxJobs || f.budget <= 0 {
		return fmt.Errorf("want 1 to %d --tries, 1 to %d --jobs and a positive --budget", maxTries, maxJobs)
	}
	o, _, err := f.options(cmd)
	if err != nil {
		return err
	}
	if o.Log == sim.LogDirect {
		return fmt.Errorf("--log %s: its runs cannot be minimized; use simrun run --trace", o.Log)
	}
	if err := makeOutDir(f.out); err != nil {
		return err
	}
	w, r := cmd.ErrOrStderr(), sim.Run(o)
	failure := findingOf(&r, o.StopAt)
	switch failure.code {
	case exitPass, exitUnknown:
		return ended(exitUnknown, "seed %d violates no property, so there is nothing to minimize; use the flags of the failing run", o.Seed)
	case exitHarness:
		return ended(exitHarness, "%s", failure.reason)
	}
	search := minimize.Search{
		Options: o, Report: r, Property: check.Property(failure.property), Tries: f.tries, Jobs: f.jobs,
		Deadline: time.Now().Add(f.budget), Shrunk: func(step string) { fmt.Fprintln(w, step) },
	}
	if !search.Run() {
		fmt.Fprintln(w, "the budget is spent; a larger --budget may find a smaller run")
	}
	small := f.saved(&search.Options)
	data, err := minimize.File(small)
	if err == nil {
		_, err = cmd.OutOrStdout().Write(data)
	}
	if err != nil {
		return ended(exitHarness, "cannot write the scenario: %v", err)
	}
	if f.out != "" {
		replay, verdict := search.Options.Replay(&search.Report, nil), findingOf(&search.Report, search.Options.StopAt)
		if err := save(f.out, "minimized.yaml", data, nil); err != nil {
			return err
		}
		if err := saveRun(f.out, small, &search.Report, &replay, &verdict); err != nil {
			return err
		}
		fmt.Fprintf(w, "again: %s run --scenario %s\n", shellword.Quote(os.Args[0]), shellword.Quote(filepath.Join(f.out, "minimized.yaml")))
	}
	from, to := o.Played(), &small.Scenario
	fmt.Fprintf(w, "seed=%d property=%s faults=%d->%d members=%d->%d scopes=%d->%d duration=%v->%v\n", small.Seed, failure.property,
		len(from.Faults), len(to.Faults), from.Members, to.Members, from.Scopes, to.Scopes, from.Duration.D(), to.Duration.D())
	return nil
}
