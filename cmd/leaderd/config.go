package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/node"
)

func newConfigCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "config", Short: "Check and explain configuration files"}
	cmd.AddCommand(&cobra.Command{
		Use:   "explain FILE",
		Short: "Estimate the failover time after each kind of failure, and show the settings that determine it",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := config.Load(args[0], os.Environ())
			if err == nil {
				writeGaps(cmd.OutOrStdout(), c.Gaps())
			}
			return err
		},
	})
	cmd.AddCommand(&cobra.Command{
		Use:   "check FILE",
		Short: "Check a configuration and the files that it names, and report every problem with its line and key",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := config.Load(args[0], os.Environ())
			if err != nil {
				return err
			}
			if err := node.Check(c); err != nil {
				return err
			}
			for _, w := range c.Warnings() {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", w)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s: good\n", args[0])
			return nil
		},
	})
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
