package main

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/sim"
	"github.com/omnirelay/leadership/sim/plants"
)

// worldFlags say what is simulated; run, swarm, determinism and minimize share them.
type worldFlags struct {
	scenario string
	seed     uint64
	length   time.Duration
	log      string
	plant    string
	report   string
	sla      []string
}

func (f *worldFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.scenario, "scenario", "", "scenario name (see simrun scenarios), or a YAML or JSON file; by default each seed chooses its own faults, and --plant uses the bug's scenario")
	flags.DurationVar(&f.length, "for", 0, "simulated duration of a run; by default the scenario sets it")
	flags.StringVar(&f.log, "log", "", "log to simulate: raft (embedded), cas (external store) or direct (no nodes); by default raft, unless the scenario or --plant needs cas")
	flags.StringVar(&f.plant, "plant", "", "bug to inject (see simrun selftest --list)")
}

func (f *worldFlags) registerChecks(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.report, "report", "", reportUsage)
	cmd.Flags().StringArrayVar(&f.sla, "sla", nil, "bound on the failover time, like 'failover.p99<3s'; may be repeated")
}

func (f *worldFlags) registerSeed(cmd *cobra.Command) {
	cmd.Flags().Uint64Var(&f.seed, "seed", 1, "random seed; the same seed repeats the same run, and a saved run supplies its own")
}

// options turns the flags into what the simulator takes. A saved run, and then the injected bug, supply what the flags
// leave open.
func (f *worldFlags) options(cmd *cobra.Command) (sim.Options, []bound, error) {
	o := sim.Options{Seed: f.seed}
	if f.scenario != "" {
		saved, err := loadRun(cmd, f.scenario)
		if err != nil {
			return o, nil, ended(exitUsage, "--scenario: %v", err)
		}
		o.Scenario, f.log, f.plant = saved.Scenario, cmp.Or(f.log, string(saved.Log)), cmp.Or(f.plant, saved.Plant)
		if !cmd.Flags().Changed("seed") {
			o.Seed = saved.Seed
		}
	}
	if err := f.setPlant(&o); err != nil {
		return o, nil, err
	}
	if err := f.setScenario(&o); err != nil {
		return o, nil, err
	}
	bounds, err := parseBounds(f.sla)
	if i := slices.IndexFunc(bounds, func(b bound) bool { return b.deposed }); i >= 0 {
		return o, nil, fmt.Errorf("--sla %q: only simrun sla counts deposed leaders", bounds[i].text)
	}
	return o, bounds, err
}

// loadRun is like [sim.LoadRun], and prints the scenario's warnings.
func loadRun(cmd *cobra.Command, name string) (sim.SavedRun, error) {
	saved, err := sim.LoadRun(name)
	for _, warning := range saved.Scenario.Warnings() {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s: %s\n", name, warning)
	}
	return saved, err
}

// saved returns what repeats the run of o.
func (f *worldFlags) saved(o *sim.Options) *sim.SavedRun {
	return &sim.SavedRun{Seed: o.Seed, Log: o.Log, Plant: f.plant, Scenario: o.Played()}
}

// again is the command that repeats one run.
func (f *worldFlags) again(seed uint64) string {
	line := fmt.Sprintf("%s run --seed %d --log %s", shellword.Quote(os.Args[0]), seed, f.log)
	for _, flag := range []struct{ name, value string }{{"scenario", f.scenario}, {"plant", f.plant}} {
		if flag.value != "" {
			line += " --" + flag.name + " " + shellword.Quote(flag.value)
		}
	}
	if f.length != 0 {
		line += " --for " + f.length.String()
	}
	return line
}

// setPlant also aims the run at the property that must catch the plant.
func (f *worldFlags) setPlant(o *sim.Options) error {
	if f.plant == "" {
		return nil
	}
	if err := plants.TurnOn(f.plant); err != nil {
		return fmt.Errorf("--plant: %w", err)
	}
	trials, err := sim.Trials()
	if i := slices.IndexFunc(trials, func(t sim.Trial) bool { return t.Plant == f.plant }); i >= 0 {
		o.StopAt = trials[i].Properties
		f.scenario = cmp.Or(f.scenario, trials[i].Scenario)
		f.log = cmp.Or(f.log, string(trials[i].Log))
	}
	return err
}

// logFor returns the log that --log names, or else the first that the scenario can be run over.
func logFor(s *sim.Scenario, name string) (sim.Log, error) {
	if name == "" {
		if name = string(sim.LogRaft); s.On(sim.LogRaft) != nil {
			name = string(sim.LogCAS)
		}
	}
	log, err := sim.ParseLog(name)
	if err != nil {
		return "", fmt.Errorf("--log %q: want raft, cas or direct", name)
	}
	return log, s.On(log)
}

// setScenario chooses the scenario if none was given, the log, and the length.
func (f *worldFlags) setScenario(o *sim.Options) (err error) {
	if o.Scenario.Replicas == 0 {
		if o.Scenario, err = sim.ScenarioByName(cmp.Or(f.scenario, "default")); err != nil {
			return err
		}
	}
	if o.Log, err = logFor(&o.Scenario, f.log); err != nil {
		return err
	}
	f.log = string(o.Log)
	if f.length != 0 {
		if err := o.Scenario.Lengthen(f.length); err != nil {
			return fmt.Errorf("--for: %w", err)
		}
	}
	return nil
}

// maxJobs is the limit of --jobs.
const maxJobs = 1024

// defaultJobs is how many runs go side by side.
func defaultJobs() int { return min(runtime.GOMAXPROCS(0), maxJobs) }

// parseSeeds reads A..B.
func parseSeeds(s string) (from, to uint64, err error) {
	a, b, ok := strings.Cut(s, "..")
	if ok {
		var err1, err2 error
		from, err1 = strconv.ParseUint(a, 10, 63)
		to, err2 = strconv.ParseUint(b, 10, 63)
		if err1 == nil && err2 == nil && from <= to {
			return from, to, nil
		}
	}
	return 0, 0, fmt.Errorf("--seeds %q: want A..B with A <= B, like 1..100", s)
}
