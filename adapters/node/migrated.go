package node

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/omnirelay/leadership/adapters/config"
)

// migrationFile is the note that leaderd migrate, which 1.0 had, left in the data directories of a Raft source. Its two lines are
// the [config.Config.Place] of the source, and how far the migration got.
const migrationFile = "migration"

// migration returns how far the migration of this configuration's Raft registry got, as in "moved to etcd at ...".
// It returns "" if none has begun.
func migration(c *config.Config) string {
	text, _ := os.ReadFile(filepath.Join(c.DataDir, migrationFile)) // there is none before a migration
	if progress, ours := strings.CutPrefix(string(text), c.Place()+"\n"); ours {
		return progress
	}
	return ""
}
