package main

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestTraceFlagsSelectLines(t *testing.T) {
	lines := []string{
		"history of handover, seed 1:",
		"            0s  the clock of m1 runs 0.990% slow",
		"            1s  m1#1 -> replica-1 sent: keepalive 1 of session 2",
		"          1.5s  replica-1 -> m10#1 delivered: view of session 3",
		"            2s  the lease of m1#1 for session 2 ends",
		"          1m3s  m10#1 gains shard/a/1 under fence 4",
	}
	for args, want := range map[string][]int{
		"--trace":                                {0, 1, 2, 3, 4, 5},
		"--trace-only events,leases":             {0, 4, 5},
		"--trace-only keepalives,clocks":         {0, 1, 2},
		"--trace-about m1":                       {0, 1, 2, 4},
		"--trace-about shard/a/1,replica-1":      {0, 2, 3, 5},
		"--trace-about shard/a":                  {0},
		"--trace-from 1.5s --trace-to 2s":        {0, 1, 3, 4},
		"--trace-only messages --trace-about m1": {0},
	} {
		var f traceFlags
		cmd := &cobra.Command{}
		f.register(cmd, "")
		if err := cmd.ParseFlags(strings.Fields(args)); err != nil || f.check(cmd) != nil || !f.on {
			t.Fatalf("%s: %v, %+v", args, err, f)
		}
		var got, expected strings.Builder
		h := f.history(&got)
		if _, err := io.WriteString(h, strings.Join(lines, "\n")+"\n"); err != nil || h.out.Flush() != nil {
			t.Fatal(err)
		}
		for _, i := range want {
			fmt.Fprintln(&expected, lines[i])
		}
		if got.String() != expected.String() {
			t.Errorf("%s:\n%swant:\n%s", args, &got, &expected)
		}
	}
}
