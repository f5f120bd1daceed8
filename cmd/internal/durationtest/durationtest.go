// Package durationtest checks the duration flags of a program.
package durationtest

import (
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// TakeDays fails unless the program has duration flags, and each of them reads 1d as 24 hours.
func TakeDays(t *testing.T, root *cobra.Command) {
	found := 0
	for todo := []*cobra.Command{root}; len(todo) > 0; todo = append(todo[1:], todo[0].Commands()...) {
		todo[0].LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Set("24h") != nil || f.Value.String() != "24h0m0s" {
				return
			}
			found++
			_ = f.Value.Set("1h")
			if err := f.Value.Set("1d"); err != nil || f.Value.String() != "24h0m0s" {
				t.Errorf("%s --%s 1d: got %s, %v", todo[0].CommandPath(), f.Name, f.Value, err)
			}
		})
	}
	if t.Logf("%d duration flags", found); found == 0 {
		t.Fail()
	}
}
