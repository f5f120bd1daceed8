package health

import (
	"slices"

	"github.com/omnirelay/leadership/internal/text/shellword"
)

func plainCommand(args ...string) string { return "`omnirelay " + shellword.Join(args...) + "`" }

// command suggests a command. A name that is not the value of a flag must come from [shellword.Name].
func (a Advisor) command(args ...string) string {
	if a.Command == nil {
		return plainCommand(slices.Concat(args, a.Flags)...)
	}
	return a.Command(args...)
}

func (a Advisor) renew(file string) string {
	if a.Renew == nil {
		return plainCommand("cert", "key", "rotate", shellword.Name(file)) + " issues a new one" // it takes no flag for a registry
	}
	return a.Renew(file)
}
