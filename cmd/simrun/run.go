package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/cmd/simrun/internal/chart"
	"github.com/omnirelay/leadership/sim"
)

type runFlags struct {
	worldFlags
	out   string
	trace traceFlags
}

func newRunCommand() *cobra.Command {
	var f runFlags
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run one seed of a scenario or a script, and report any violated property",
		Example: `  simrun run --seed 42 --scenario registrar-churn
  echo 'script: [15s cut node-2, 20s pause leader of global-control, 40s heal]' > incident.yaml
  simrun run --scenario incident.yaml`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.register(cmd)
	f.registerChecks(cmd)
	f.registerSeed(cmd)
	cmd.Flags().StringVar(&f.out, "out", "", "directory for the report, an HTML timeline and, after a failure, its explanation")
	f.trace.register(cmd, "print the full history: every event and message")
	return cmd
}

func (f *runFlags) run(cmd *cobra.Command) error {
	out, err := newOutput(cmd, f.report)
	if err != nil {
		return err
	}
	o, bounds, err := f.options(cmd)
	if err != nil {
		return err
	}
	if err := f.trace.check(cmd); err != nil {
		return err
	}
	if err := makeOutDir(f.out); err != nil {
		return err
	}
	r := sim.Run(o)
	var replay sim.Replay
	switch {
	case f.trace.on:
		history := f.trace.history(out.text)
		replay = o.Replay(&r, history)
		if err := history.out.Flush(); err != nil {
			return ended(exitHarness, "cannot write the history: %v", err)
		}
	case f.out != "" || len(r.Violations) > 0:
		replay = o.Replay(&r, nil)
	}
	if len(r.Incident) > 0 {
		fmt.Fprintln(out.text, strings.Join(r.Incident, "\n"))
	} else {
		printStats(out.text, &r.Stats)
	}
	if replay.Explanation != "" {
		fmt.Fprintln(out.text, explanationOf(&replay))
	}
	shared := judgeStats(&r.Stats, bounds, nil)
	if len(r.Violations) > 0 { // the violation ended the run early, so a lack of evidence says nothing more
		shared = slices.DeleteFunc(shared, func(f finding) bool { return f.code == exitUnknown })
	}
	printJudged(out.text, propertiesOf(&o), bounds)
	printReasons(out.text, shared)
	if len(bounds) > 0 && gravest(shared...).code == exitUnknown {
		fmt.Fprintln(out.text, "To get more samples, use simrun swarm with --seeds.")
	}
	verdict := gravest(findingOf(&r, o.StopAt), gravest(shared...))
	if f.out != "" {
		if err := saveRun(f.out, f.saved(&o), &r, &replay, &verdict); err != nil {
			return err
		}
	}
	if err := out.printRuns([]sim.Report{r}, o.StopAt, shared); err != nil {
		return err
	}
	fmt.Fprintln(out.text, lastLine(&r, &verdict))
	return ended(verdict.code, "")
}

// explanationOf leaves the events out if a step of a script found no target, because the mistake is in the script.
func explanationOf(replay *sim.Replay) string {
	if v := replay.Violation; v != nil && v.Property == propertyScript {
		return v.Text
	}
	return replay.Explanation
}

// lastLine is read by scripts: its format is fixed.
func lastLine(r *sim.Report, verdict *finding) string {
	return fmt.Sprintf("seed=%d %s hash=%s simulated=%v wall=%v%s", r.Seed, verdict.summary(), r.Hash, r.Simulated, r.Wall.Round(time.Millisecond), verdict.shortfall)
}

func printStats(w io.Writer, s *sim.Stats) {
	fmt.Fprint(w, "elections:")
	for _, cause := range s.Causes() {
		fmt.Fprintf(w, " %s=%d", cause, s.Elections[cause])
	}
	fmt.Fprintf(w, "\nexpiries=%d crashes=%d member-crashes=%d cuts=%d terms=%d snapshot-installs=%d stale-effects-refused=%d effects-applied=%d reads=%d\n",
		s.Expiries, s.Crashes, s.MemberCrashes, s.Cuts, s.Terms, s.SnapshotInstalls, s.StaleEffectsRefused, s.EffectsApplied, s.Reads)
	if s.StoreCalls > 0 {
		fmt.Fprintf(w, "store: calls=%d restarts=%d fail-overs=%d jumps=%d\n", s.StoreCalls, s.StoreRestarts, s.StoreFailOvers, s.Jumps)
	}
	if s.Observations > 0 || len(s.SplitBrains) > 0 {
		fmt.Fprintf(w, "gossip: observations=%d", s.Observations)
		for _, reason := range slices.Sorted(maps.Keys(s.SplitBrains)) {
			fmt.Fprintf(w, " %s=%d", reason, s.SplitBrains[reason])
		}
		fmt.Fprintln(w)
	}
	if len(s.Failovers) == 0 {
		fmt.Fprint(w, "failover: no samples")
	} else {
		fmt.Fprintf(w, "failover: p50=%v p99=%v max=%v of %d", rounded(s.Failover(50)), rounded(s.Failover(99)), rounded(s.Failover(100)), len(s.Failovers))
	}
	if s.Unended > 0 {
		fmt.Fprintf(w, " unended=%d", s.Unended)
	}
	fmt.Fprintln(w)
}

// saveRun writes the report, the timeline and the explanation of a failure. The report can be passed to --scenario.
func saveRun(dir string, run *sim.SavedRun, r *sim.Report, replay *sim.Replay, verdict *finding) error {
	base := fmt.Sprintf("seed-%d", r.Seed)
	data, err := json.MarshalIndent(struct {
		*sim.SavedRun
		Report judgedRun
	}{run, judgedRun{*r, verdict.result(), verdict.code, verdict.reason}}, "", "  ")
	if err := save(dir, base+".json", append(data, '\n'), err); err != nil {
		return err
	}
	data, err = chart.RunPage(&chart.Run{Seed: r.Seed, Scenario: r.Scenario, Passed: verdict.code == exitPass, Reason: verdict.reason, Replay: replay})
	if err := save(dir, base+".html", data, err); err != nil || replay.Explanation == "" {
		return err
	}
	return save(dir, base+".txt", []byte(replay.Explanation+"\n"), nil)
}
