package commandline

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/omnirelay/leadership/internal/text/duration"
)

// ExtendDurationFlags makes the duration flags of cmd, and of all commands below it, accept what [duration.Parse] accepts.
func ExtendDurationFlags(cmd *cobra.Command) {
	extend := func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		f.Value = durationFlag{f.Value}
		if f.DefValue == "0s" { // for a type that it does not know, pflag's help omits only "0"
			f.DefValue = "0"
		}
	}
	cmd.Flags().VisitAll(extend)
	cmd.PersistentFlags().VisitAll(extend)
	for _, c := range cmd.Commands() {
		ExtendDurationFlags(c)
	}
}

type durationFlag struct{ pflag.Value }

func (f durationFlag) Set(text string) error {
	d, err := duration.Parse(text)
	if err != nil {
		return err
	}
	return f.Value.Set(d.String())
}
