// Package switches makes the help show a boolean flag as --watch, where pflag prints --watch[=true|false].
package switches

import (
	"strings"

	"github.com/spf13/cobra"
)

const values = "[=true|false]"

// Plain changes the help of root, and of all commands below it. The flags still accept a value.
func Plain(root *cobra.Command) {
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages", ".FlagUsages | plainSwitches"))
}

func init() {
	cobra.AddTemplateFunc("plainSwitches", func(usages string) string {
		return strings.ReplaceAll(usages, values, strings.Repeat(" ", len(values))) // the spaces keep the descriptions aligned
	})
}
