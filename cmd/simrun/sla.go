package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim"
)

const (
	// maxSamples is the limit of --samples and --max-samples.
	maxSamples = 100_000
	// defaultMaxSamples is enough to pass p99 if about 0.6% of the samples reach the limit.
	defaultMaxSamples = 3200
)

type slaFlags struct {
	config        string
	deployment    sim.Deployment
	causes, sla   []string
	samples, jobs int
	maxSamples    int
	seed          uint64
	report, out   string
	trace         traceFlags
	recovery      recoveryFlags
}

func newSLACommand() *cobra.Command {
	var f slaFlags
	cmd := &cobra.Command{
		Use:   "sla --config FILE",
		Short: "Measure how long a scope has no working leader after each kind of fault",
		Long: `Simulate a cluster with the settings of a leaderd configuration, and inject each kind of fault many times.
A sample is the time from one fault until every affected scope has had an effect accepted under a higher fencing token.
A bound passes only with 95% confidence, so the command takes more samples until the answer is clear.
If a fault deposes leaders that it did not hit, the command warns and names a TTL that avoids it.
The files that the configuration names, such as certificates, are not needed.
With --cores, members are workers and scopes are shards. The command then times 3 recoveries from each burst of work.`,
		Example: `  simrun sla --config leaderd.yaml --members 200 --scopes 5000 --zones 3 --rtt 2ms --sla 'failover.p99<5s'
  simrun sla --config leaderd.yaml --members 100 --scopes 4096 --routing --cores 0.5 --max-lost-leases 0
  simrun sla --config leaderd.yaml --cause all --sla 'failover.p99<5s'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	flags, d := cmd.Flags(), &f.deployment
	flags.StringVar(&f.config, "config", "", "leaderd configuration file (required)")
	flags.IntVar(&d.Members, "members", 0, "number of members, each campaigning for every scope; by default one per node, and at least 3")
	flags.IntVar(&d.Scopes, "scopes", 0, "number of scopes; by default as many as the configuration declares")
	flags.IntVar(&d.Zones, "zones", 3, "number of zones over which the nodes and members are spread")
	flags.DurationVar(&d.RTT, "rtt", time.Millisecond, "round-trip time between zones")
	flags.DurationVar(&d.LeaseDuration, "ttl", 0, "TTL of the members; by default the leaseDuration of the configuration")
	flags.DurationVar(&d.Sync, "sync", time.Millisecond, "time of a durable write to a disk or to the external store")
	flags.StringArrayVar(&f.sla, "sla", nil, "bound that every cause must keep, like 'failover.p99<5s' or 'deposed.max<1'; may be repeated")
	flags.StringSliceVar(&f.causes, "cause", nil, "measure only these causes, like leader-killed,split-leader, or all; by default all but the partitions, split-*")
	flags.IntVar(&f.samples, "samples", 100, "number of faults of each cause; if it is not set, more follow while a bound is undecided")
	flags.IntVar(&f.maxSamples, "max-samples", 0,
		fmt.Sprintf("most faults of each cause while a bound is undecided; by default --samples if that is set, or else %d",
			defaultMaxSamples))
	flags.Uint64Var(&f.seed, "seed", 1, fmt.Sprintf("first seed; each seed simulates %d faults", faultsPerSeed))
	flags.IntVar(&f.jobs, "jobs", defaultJobs(), "number of seeds to run in parallel")
	flags.StringVar(&f.report, "report", "", reportUsage)
	flags.StringVar(&f.out, "out", "", "directory for sla.html, which plots the results, and sla.json")
	f.trace.register(cmd, "print the full history of each cause's worst seed")
	f.recovery.register(cmd)
	return cmd
}

func (f *slaFlags) run(cmd *cobra.Command) error {
	out, err := newOutput(cmd, f.report)
	if err != nil {
		return err
	}
	if err := f.recovery.check(cmd); err != nil {
		return err
	}
	s, err := f.study(cmd)
	if err != nil {
		return err
	}
	if cmd.Flags().Changed("cores") {
		if !cmd.Flags().Changed("samples") {
			f.samples = recoverySamples
		}
		return s.timeRecovery(out, &f.recovery, f.samples)
	}
	if err := makeOutDir(f.out); err != nil {
		return err
	}
	progress := terminal.NewProgress(cmd.ErrOrStderr())
	err = s.measure(func(cause string, done, all int) {
		if terminal.Live(cmd.ErrOrStderr()) {
			progress.Tell("simulating %s: %d%% (%d of %d seeds)", cause, 100*done/all, done, all)
		}
	})
	progress.Done()
	if err == nil && f.trace.on {
		history := f.trace.history(out.text)
		if err = s.traceWorstSeeds(history); err == nil {
			err = history.out.Flush()
		}
	}
	if err != nil {
		return ended(exitHarness, "%v", err)
	}
	return s.publish(out, f.out)
}

// study checks the flags, and returns what they ask for.
func (f *slaFlags) study(cmd *cobra.Command) (*study, error) {
	if !cmd.Flags().Changed("max-samples") {
		f.maxSamples = defaultMaxSamples
		if cmd.Flags().Changed("samples") {
			f.maxSamples = f.samples
		}
	}
	switch {
	case f.config == "":
		return nil, fmt.Errorf("--config is required: name a leaderd configuration file")
	case f.samples < 1 || f.samples > maxSamples:
		return nil, fmt.Errorf("--samples %d: want 1 to %d", f.samples, maxSamples)
	case f.maxSamples < f.samples || f.maxSamples > maxSamples:
		return nil, fmt.Errorf("--max-samples %d: want --samples (%d) to %d", f.maxSamples, f.samples, maxSamples)
	case f.jobs < 1 || f.jobs > maxJobs:
		return nil, fmt.Errorf("--jobs %d: want 1 to %d", f.jobs, maxJobs)
	}
	if err := f.trace.check(cmd); err != nil {
		return nil, err
	}
	bounds, err := parseBounds(f.sla)
	if err != nil {
		return nil, err
	}
	settings, err := loadSettings(f.config, os.Environ())
	if err != nil {
		return nil, ended(exitUsage, "--config: %v", err)
	}
	if ttl := f.deployment.LeaseDuration; cmd.Flags().Changed("ttl") {
		if ttl < core.MinTTL || ttl > core.MaxTTL {
			return nil, fmt.Errorf("--ttl %v: want %v to %v", ttl, core.MinTTL, core.MaxTTL)
		}
		settings.LeaseDuration, settings.RenewalLeadTime = ttl, ttl-core.KeepaliveInterval(ttl)
	}
	s := &study{settings: settings, deployment: deploymentOf(settings), bounds: bounds, seed: f.seed, jobs: f.jobs}
	s.omitsSplits = len(f.causes) == 0 && s.deployment.Nodes > 1
	s.ownTTL = cmd.Flags().Changed("ttl")
	s.rounds = trimRounds(roundsOf(f.samples, f.maxSamples), bounds)
	d := &s.deployment
	d.Zones, d.RTT, d.Sync = f.deployment.Zones, f.deployment.RTT, f.deployment.Sync
	if cmd.Flags().Changed("members") {
		d.Members = f.deployment.Members
	}
	if cmd.Flags().Changed("scopes") {
		d.FastScopes = int(int64(d.FastScopes) * int64(f.deployment.Scopes) / int64(d.Scopes))
		d.Scopes = f.deployment.Scopes
	}
	if cmd.Flags().Changed("cores") {
		return s, d.ValidateRecovery(f.recovery.cpu())
	}
	if err := d.Validate(); err != nil {
		return nil, err
	}
	s.rows, err = f.rows(d.Nodes)
	return s, err
}

// allCauses is the value of --cause that also selects the partitions.
const allCauses = "all"

// isSplit reports whether a cause is a partition. Those run only on request, so that a command line keeps its verdict across releases.
func isSplit(c sim.Cause) bool { return strings.HasPrefix(c.Name, "split-") }

// rows returns an empty row for each cause that is to be measured.
func (f *slaFlags) rows(nodes int) (rows []*causeRow, err error) {
	var names []string
	for _, c := range sim.Causes() {
		names = append(names, c.Name)
		named := slices.Contains(f.causes, c.Name)
		skipped := c.Name == "zone-lost" && f.deployment.Zones == 1
		if skipped && named {
			return nil, fmt.Errorf("--cause zone-lost needs --zones 2 or more")
		}
		if isSplit(c) && nodes == 1 {
			if skipped = true; named {
				return nil, fmt.Errorf("--cause %s needs a configuration with 2 or more nodes", c.Name)
			}
		}
		if named || slices.Contains(f.causes, allCauses) || len(f.causes) == 0 && !isSplit(c) {
			rows = append(rows, &causeRow{Cause: c, skipped: skipped})
		}
	}
	names = append(names, allCauses)
	for _, name := range f.causes {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("--cause %q: want one of %s", name, strings.Join(names, ", "))
		}
	}
	return rows, nil
}
