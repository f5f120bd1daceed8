package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/sim"
	"github.com/omnirelay/leadership/sim/plants"
)

func newSelftestCommand() *cobra.Command {
	var (
		list bool
		jobs int
		hunt string
	)
	cmd := &cobra.Command{
		Use:     "selftest [PLANT...]",
		Short:   "Inject each known bug, or the named ones, and check that the simulator catches it",
		Example: "  simrun selftest ignore-drift",
		RunE: func(cmd *cobra.Command, names []string) error {
			w := cmd.OutOrStdout()
			if hunt != "" {
				return huntHere(w, hunt)
			}
			trials, err := trialsOf(names)
			if err != nil {
				return err
			}
			if list {
				return listTrials(w, trials)
			}
			if err := plants.Woven(); err != nil {
				return ended(exitUsage, "%v", err)
			}
			return selftest(w, trials, jobs, len(names) == 0)
		},
	}
	cmd.Flags().BoolVar(&list, "list", false, "only list the injected bugs, with the property and scenario that must catch each")
	cmd.Flags().IntVar(&jobs, "jobs", defaultJobs(), "number of trials to run in parallel")
	cmd.Flags().StringVar(&hunt, "hunt", "", "internal: run one trial, given as JSON, in this process and print its result")
	return cmd
}

// trialsOf picks the trials of the plants named; of none: of all.
func trialsOf(names []string) ([]sim.Trial, error) {
	trials, err := sim.Trials()
	if err != nil || len(names) == 0 {
		return trials, err
	}
	for _, name := range names {
		if !slices.ContainsFunc(trials, func(t sim.Trial) bool { return t.Plant == name }) {
			return nil, fmt.Errorf("no injected bug is named %q; list them with simrun selftest --list", name)
		}
	}
	return slices.DeleteFunc(trials, func(t sim.Trial) bool { return !slices.Contains(names, t.Plant) }), nil
}

func listTrials(w io.Writer, trials []sim.Trial) error {
	for _, t := range trials {
		fmt.Fprintf(w, "%-30s %-31s %-4s %-22s within %d seeds\n", t.Plant, strings.Join(t.Wanted(), "|"), t.Log, t.Scenario, t.Seeds)
	}
	return listUntried(w)
}

// listUntried names the plants that the simulator does not catch, and who does.
func listUntried(w io.Writer) error {
	all, err := plants.All()
	for i := range all {
		if p := &all[i]; len(p.Trials) == 0 {
			fmt.Fprintf(w, "%-30s NOT TRIED: %s The core's %s catches it.\n", p.Name, p.Why, p.Test)
		}
	}
	return err
}

func selftest(w io.Writer, trials []sim.Trial, jobs int, all bool) error {
	started := time.Now()
	failed := 0
	results := sim.Selftest(trials, jobs, huntInChild, func(r sim.TrialResult) {
		fmt.Fprintln(w, r)
		if !r.Passed() {
			failed++
		}
	})
	if all {
		if err := listUntried(w); err != nil {
			return err
		}
	}
	needed := make([]int, len(results))
	for i := range results {
		needed[i] = results[i].Needed
	}
	slices.Sort(needed)
	fmt.Fprintf(w, "plants=%d caught=%d median-seeds=%d wall=%v\n", len(results), len(results)-failed, needed[len(needed)/2], time.Since(started).Round(time.Millisecond))
	if failed > 0 {
		return ended(exitHarness, "%d injected bugs were not caught by the expected property", failed)
	}
	return nil
}

// huntInChild runs a trial in a process of its own: a plant is turned on for all of one.
func huntInChild(t sim.Trial) (c sim.Catch, err error) {
	trial, err := json.Marshal(t)
	if err != nil {
		return c, err
	}
	self, err := os.Executable()
	if err != nil {
		return c, err
	}
	child := exec.Command(self, "selftest", "--hunt", string(trial))
	child.Stderr = os.Stderr
	out, err := child.Output()
	if err != nil {
		return c, err
	}
	return c, json.Unmarshal(out, &c)
}

func huntHere(w io.Writer, trial string) error {
	var t sim.Trial
	if err := json.Unmarshal([]byte(trial), &t); err != nil {
		return fmt.Errorf("--hunt: %w", err)
	}
	if err := plants.TurnOn(t.Plant); err != nil {
		return err
	}
	c, err := t.Hunt()
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(c)
}
