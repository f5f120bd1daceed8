package switches

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestTheHelpShowsSwitchesWithoutValues(t *testing.T) {
	root, list := &cobra.Command{Use: "tool"}, &cobra.Command{Use: "list"}
	root.AddCommand(list)
	root.PersistentFlags().Bool("quiet", false, "print less")
	list.Flags().Bool("watch", false, "keep showing changes")
	Plain(root)
	help := list.UsageString()
	if strings.Contains(help, "[=") || !strings.Contains(help, "--watch ") || !strings.Contains(help, "--quiet ") {
		t.Errorf("the help is:\n%s", help)
	}
}
