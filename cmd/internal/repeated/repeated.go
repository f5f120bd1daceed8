// Package repeated warns when a repeated flag discards an earlier value. That is not an error, because scripts override
// their defaults by repeating a flag.
package repeated

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Warn adds the warning to the flags of cmd, and of all commands below it. It does not print values, which may be secret.
func Warn(cmd *cobra.Command) {
	watch := func(f *pflag.Flag) {
		switch f.Value.(type) {
		case pflag.SliceValue, *flag:
		default:
			if f.NoOptDefVal == "" { // a switch has no value to lose
				f.Value = &flag{Value: f.Value, cmd: cmd, name: f.Name}
			}
		}
	}
	cmd.Flags().VisitAll(watch)
	cmd.PersistentFlags().VisitAll(watch)
	for _, c := range cmd.Commands() {
		Warn(c)
	}
}

type flag struct {
	pflag.Value
	cmd   *cobra.Command
	name  string
	given map[string]string // by the flag's name, followed by the key if it takes KEY=VALUE
}

func (f *flag) Set(text string) error {
	if err := f.Value.Set(text); err != nil {
		return err
	}
	if f.Type() != "stringToString" {
		f.note(f.name, f.String())
		return nil
	}
	var unwrapped pflag.FlagSet // pflag reads the pairs only from its own type
	unwrapped.Var(f.Value, f.name, "")
	pairs, _ := unwrapped.GetStringToString(f.name) // it has that type
	for key, value := range pairs {
		f.note(fmt.Sprintf("%s %q", f.name, key), value)
	}
	return nil
}

func (f *flag) note(what, value string) {
	if before, ok := f.given[what]; ok && before != value {
		fmt.Fprintf(f.cmd.ErrOrStderr(), "%s: warning: --%s was given more than once; only its last value is used\n", f.cmd.Root().Name(), what)
	}
	if f.given == nil {
		f.given = map[string]string{}
	}
	f.given[what] = value
}
