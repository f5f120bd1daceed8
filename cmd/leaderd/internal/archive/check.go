package archive

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/omnirelay/leadership/adapters/config"
)

// Check reports the backup settings that do not fit this machine's files, as [config.Problems]. It contacts no bucket.
// A node does not call it, because an outage of the place must not keep the node from starting.
func Check(c *config.Config) error {
	problem := func(key, what, want string) error {
		return c.Locate(config.Problems{{Key: "mesh.leadership.backup." + key, What: what, Want: want}})
	}
	if _, err := c.Backup.Credentials(); err != nil {
		key, what, _ := strings.Cut(err.Error(), ": ")
		return problem(key, what, "")
	}
	if c.Backup.Directory == "" {
		return nil
	}
	if leadsInto(c.Backup.Directory, c.DataDir) {
		return problem("directory", "leads into dataDir through a link or mount, so the backups would be lost with the data", "use a directory on other storage that all nodes share")
	}
	probe, err := os.CreateTemp(c.Backup.Directory, ".check-")
	if err != nil {
		return problem("directory", fmt.Sprintf("cannot write to it: %v", err), "create or mount it, and let the node's user write to it")
	}
	_ = probe.Close() // nothing was written
	_ = os.Remove(probe.Name())
	return nil
}

// leadsInto reports whether path is directory or is below it, whatever names the two have. It reports false if either is missing.
func leadsInto(path, directory string) bool {
	outer, err := os.Stat(directory)
	if err != nil {
		return false
	}
	path, _ = filepath.Abs(path) // it fails only without a working directory
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return false
	}
	for below := ""; path != below; below, path = path, filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && os.SameFile(info, outer) {
			return true
		}
	}
	return false
}
