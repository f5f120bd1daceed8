package main

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/sim"
)

// logsOf names the logs that a scenario can be run over.
func logsOf(s *sim.Scenario) string {
	var logs []string
	for _, log := range []sim.Log{sim.LogRaft, sim.LogCAS} {
		if s.On(log) == nil {
			logs = append(logs, string(log))
		}
	}
	return strings.Join(logs, ",")
}

type scenariosFlags struct {
	show, format, log string
	seed              uint64
	faults            bool
}

func newScenariosCommand() *cobra.Command {
	var f scenariosFlags
	cmd := &cobra.Command{
		Use:     "scenarios",
		Short:   "List the scenarios or faults, or print a scenario as a file that you can edit",
		Example: "  simrun scenarios --show partitions --format yaml > mine.yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			w := cmd.OutOrStdout()
			switch {
			case f.show != "":
				return f.print(cmd)
			case f.faults:
				for _, name := range sim.Faults() {
					fmt.Fprintf(w, "%-24s %s\n", name, faultEffects[name])
				}
			default:
				for _, s := range sim.Scenarios() {
					fmt.Fprintf(w, "%-19s %-8s %s\n", s.Name, logsOf(&s), s.About)
				}
			}
			return nil
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.show, "show", "", "print this scenario, given by name or as a file")
	flags.StringVar(&f.format, "format", "json", "format for --show: json or yaml")
	flags.Uint64Var(&f.seed, "seed", 1, "seed for --show; many scenarios choose their faults and sizes by seed")
	flags.StringVar(&f.log, "log", "", "log for --show: raft or cas; by default raft, unless the scenario needs cas")
	flags.BoolVar(&f.faults, "faults", false, "list the faults that a scenario can inject")
	cmd.MarkFlagsMutuallyExclusive("show", "faults")
	return cmd
}

// print prints a scenario as one seed plays it, since a file cannot vary by seed.
func (f *scenariosFlags) print(cmd *cobra.Command) error {
	saved, err := loadRun(cmd, f.show)
	if err != nil {
		return fmt.Errorf("--show: %w", err)
	}
	s, w := saved.Scenario, cmd.OutOrStdout()
	o := sim.Options{Seed: f.seed, Scenario: s}
	if o.Log, err = logFor(&s, f.log); err != nil {
		return err
	}
	if o.Log == sim.LogDirect {
		return fmt.Errorf("--log %s: it has no scenario files; simrun run --trace shows what a seed draws", o.Log)
	}
	s = o.Played()
	var data []byte
	switch f.format {
	case "json":
		data, err = json.MarshalIndent(s, "", "  ")
		data = append(data, '\n')
	case "yaml":
		data, err = s.YAML()
	default:
		return fmt.Errorf("--format %q: want json or yaml", f.format)
	}
	if err == nil {
		_, err = w.Write(data)
	}
	return err
}
