package main

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/sim"
)

func newSwarmCommand() *cobra.Command {
	var (
		world  worldFlags
		seeds  string
		budget time.Duration
		first  uint64
		jobs   int
	)
	cmd := &cobra.Command{
		Use:   "swarm",
		Short: "Run many seeds in parallel",
		Example: `  simrun swarm --budget 10m
  simrun swarm --scenario incident.yaml --seeds 1..100 --sla 'failover.p95<5s'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			out, err := newOutput(cmd, world.report)
			if err != nil {
				return err
			}
			o, bounds, err := world.options(cmd)
			if err != nil {
				return err
			}
			s := &sim.Swarm{Options: o, From: first, Budget: budget, Jobs: jobs}
			switch {
			case (seeds == "") == (budget == 0):
				return fmt.Errorf("want either --seeds or --budget")
			case budget < 0 || jobs < 1 || jobs > maxJobs:
				return fmt.Errorf("want a positive --budget, and 1 to %d --jobs", maxJobs)
			case seeds != "" && cmd.Flags().Changed("first-seed"):
				return fmt.Errorf("--first-seed needs --budget; --seeds already names the first seed")
			case seeds != "":
				if s.From, s.To, err = parseSeeds(seeds); err != nil {
					return err
				}
			default:
				if !cmd.Flags().Changed("first-seed") {
					s.From = 1 + rand.Uint64N(maxFirstSeed)
				}
				fmt.Fprintf(out.text, "first-seed=%d\n", s.From)
			}
			return swarm(out, s, bounds, &world)
		},
	}
	world.register(cmd)
	world.registerChecks(cmd)
	cmd.Flags().StringVar(&seeds, "seeds", "", "seeds to run, A..B")
	cmd.Flags().DurationVar(&budget, "budget", 0, "run consecutive seeds until this much real time has passed")
	cmd.Flags().Uint64Var(&first, "first-seed", 0, "seed at which --budget starts; by default a random seed, which is printed")
	cmd.Flags().IntVar(&jobs, "jobs", defaultJobs(), "number of seeds to run in parallel")
	return cmd
}

// maxFirstSeed keeps a random first seed short enough to read, and exact as a JSON number.
const maxFirstSeed = 1 << 40

func swarm(out output, s *sim.Swarm, bounds []bound, world *worldFlags) error {
	w, o := out.text, &s.Options
	var all []sim.Report
	s.Done = func(r sim.Report) {
		if out.format != "" {
			all = append(all, r)
		}
		if f := findingOf(&r, o.StopAt); f.code != exitPass {
			fmt.Fprintln(w, lastLine(&r, &f))
		}
	}
	total := s.Run()
	printStats(w, &total.Stats)
	var verdict finding
	for i := range total.Failed {
		verdict = gravest(verdict, findingOf(&total.Failed[i], o.StopAt))
	}
	if len(total.Failed) > 0 {
		fmt.Fprintln(w, explanationOf(new(o.Replay(&total.Failed[0], nil))))
		fmt.Fprintln(w, "again:", world.again(total.Failed[0].Seed))
	}
	var missing []string
	if o.Scenario.Name == "default" { // only the default has every fault
		missing = total.Stats.Missing(o.Log)
	}
	shared := judgeStats(&total.Stats, bounds, missing)
	printJudged(w, propertiesOf(o), bounds)
	printReasons(w, shared)
	verdict = gravest(verdict, gravest(shared...))
	if err := out.printRuns(all, o.StopAt, shared); err != nil {
		return err
	}
	fmt.Fprintf(w, "seeds=%d..%d runs=%d failed=%d simulated=%v wall=%v speed=%.0f %s%s\n", s.From, s.From+uint64(total.Runs)-1, total.Runs,
		len(total.Failed), total.Simulated, total.Wall.Round(time.Millisecond), total.Simulated.Seconds()/total.Wall.Seconds(), verdict.summary(), verdict.shortfall)
	return ended(verdict.code, "")
}
