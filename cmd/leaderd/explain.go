package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
)

// maxRTT is the longest round trip that config explain accepts.
const maxRTT = 10 * time.Second

func newExplainCommand() *cobra.Command {
	var rtt time.Duration
	cmd := &cobra.Command{
		Use:   "explain FILE",
		Short: "Estimate the failover time after each kind of failure, and show the settings that determine it",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if rtt < 0 || rtt > maxRTT {
				return fmt.Errorf("--rtt %v: must be 0 to %v", rtt, maxRTT)
			}
			c, err := config.Load(args[0], os.Environ())
			if err == nil {
				writeGaps(cmd.OutOrStdout(), c.GapsAt(rtt))
				writeNetwork(cmd.OutOrStdout(), c, rtt)
			}
			return err
		},
	}
	cmd.Flags().DurationVar(&rtt, "rtt", 0, "longest round trip between nodes, members and the store; shows the settings that it needs")
	return cmd
}

func writeGaps(out io.Writer, gaps []config.Gap) {
	const columns = "  %-34s %8v %8v"
	fmt.Fprintf(out, columns+"  %s\n", "", "USUAL", "WORST", "FROM")
	timed := func(what string, t config.Span) string {
		return fmt.Sprintf(columns, what, t.Usual.Round(time.Millisecond), t.Worst.Round(time.Millisecond))
	}
	for _, g := range gaps {
		fmt.Fprintf(out, "\n%s\n", g.About)
		for _, t := range g.Terms {
			fmt.Fprintf(out, "%s  %s\n", timed(t.What, t.Time), t.Formula)
		}
		if len(g.Terms) == 0 {
			fmt.Fprintln(out, "  until the node returns, because too few nodes remain to elect a registrar")
			continue
		}
		fmt.Fprintln(out, timed("total", g.Sum))
	}
}

// writeNetwork says which network the settings suit, and what a round trip of rtt needs unless rtt is 0.
func writeNetwork(out io.Writer, c *config.Config, rtt time.Duration) {
	if tolerated := c.ToleratedRTT(); tolerated > 0 {
		fmt.Fprintf(out, "\nWith a TTL of %v, healthy leaders keep their scopes through the loss of the registrar if round trips take at most %v.\n", c.LeaseDuration, tolerated)
	} else {
		fmt.Fprintln(out, "\nThe loss of the registrar can cost healthy leaders their scopes, even on a fast network.")
	}
	fmt.Fprintf(out, "With these settings and round trips of %v, the shortest safe TTL is %v.\n", max(rtt, time.Millisecond), c.SafeTTL(rtt))
	if !c.Registry.External() && c.MinHeartbeatInterval >= c.HeartbeatInterval {
		fmt.Fprintln(out, "The timing is fixed. Set minHeartbeatInterval below heartbeatInterval to let it follow short leases.")
	}
	needed := c.TimingFor(rtt)
	switch {
	case rtt == 0:
		fmt.Fprintln(out, "Pass --rtt to see the settings that your network needs.")
	case needed == c.Timing():
		fmt.Fprintf(out, "These settings suit a round trip of %v.\n", rtt)
	default:
		fmt.Fprintf(out, "For a round trip of %v, use these settings, and give members a TTL of at least %v:\n", rtt, needed.LeaseDuration)
		fmt.Fprintf(out, "  electionTimeout: %v\n  leaseDuration: %v\n  maxElectionWindow: %v\n", needed.ElectionTimeout, needed.LeaseDuration, needed.MaxElectionWindow)
	}
}
