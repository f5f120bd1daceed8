// Package repeatedtest checks how a program treats repeated flags.
package repeatedtest

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// KeepOrWarn gives two values to every flag of cmd and the commands below it. Each flag must keep both, or warn.
func KeepOrWarn(t *testing.T, cmd *cobra.Command) {
	t.Helper()
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.NoOptDefVal != "" {
			return
		}
		var said strings.Builder
		cmd.SetErr(&said)
		var given []string
		for _, value := range append([]string{"71", "72", "1s", "2s", "k=1", "k=2"}, strings.Split(f.Value.Type(), "|")...) {
			if len(given) < 2 && f.Value.Set(value) == nil {
				given = append(given, value)
			}
		}
		kept := strings.Contains(f.Value.String(), strings.Join(given, ","))
		if warned := strings.Count(said.String(), "--"+f.Name) == 1; len(given) < 2 || kept == warned {
			t.Errorf("%s --%s is %s after %q, and printed %q", cmd.CommandPath(), f.Name, f.Value, given, &said)
		}
	})
	for _, c := range cmd.Commands() {
		KeepOrWarn(t, c)
	}
}
