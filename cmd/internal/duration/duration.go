// Package duration reads the durations on command lines, which may have days and weeks.
package duration

import (
	"errors"
	"math"
	"regexp"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var (
	longUnit   = regexp.MustCompile(`[\d.]+[dw]`)
	errInvalid = errors.New("use a duration such as 500ms, 30s, 15m, 6h, 1d or 2w, below 292 years")
)

// Parse is [time.ParseDuration] with the further units d (24 hours) and w (7 days).
func Parse(text string) (time.Duration, error) {
	d, err := time.ParseDuration(longUnit.ReplaceAllStringFunc(text, func(part string) string {
		last, hours := len(part)-1, int64(24)
		if part[last] == 'w' {
			hours *= 7
		}
		d, err := time.ParseDuration(part[:last] + "h")
		if err != nil || int64(d) > math.MaxInt64/hours {
			return part
		}
		return time.Duration(int64(d) * hours).String()
	}))
	if err != nil {
		return 0, errInvalid
	}
	return d, nil
}

// ExtendFlags makes the duration flags of cmd, and of all commands below it, accept what [Parse] accepts.
func ExtendFlags(cmd *cobra.Command) {
	extend := func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		f.Value = flag{f.Value}
		if f.DefValue == "0s" { // for a type that it does not know, pflag's help omits only "0"
			f.DefValue = "0"
		}
	}
	cmd.Flags().VisitAll(extend)
	cmd.PersistentFlags().VisitAll(extend)
	for _, c := range cmd.Commands() {
		ExtendFlags(c)
	}
}

type flag struct{ pflag.Value }

func (f flag) Set(text string) error {
	d, err := Parse(text)
	if err != nil {
		return err
	}
	return f.Value.Set(d.String())
}
