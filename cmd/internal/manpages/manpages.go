// Package manpages provides the man command, which writes a program's man pages.
package manpages

import (
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// Command returns the man command of the named program.
func Command(program string) *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use: "man", Short: "Write the man pages of all commands", Args: cobra.NoArgs,
		Example: "  " + program + " man --dir /usr/local/share/man/man1",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := os.MkdirAll(dir, 0o755); err != nil {
				return err
			}
			root := cmd.Root()
			root.DisableAutoGenTag = true
			date := time.Date(2026, time.November, 1, 0, 0, 0, 0, time.UTC) // fixed, so that the pages are reproducible
			return doc.GenManTree(root, &doc.GenManHeader{Section: "1", Date: &date, Source: program, Manual: "Leadership"}, filepath.Clean(dir))
		},
	}
	cmd.Flags().StringVar(&dir, "dir", ".", "directory for the pages; created if it does not exist")
	return cmd
}
