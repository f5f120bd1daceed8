package format1

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/internal/system/disk"
)

// The names of the old file, in the order of an import. Old nodes open only the first. Current nodes refuse a directory
// that has one of the first two and no log.
const (
	oldName       = "raft.db"
	importingName = "raft.db.importing"
	importedName  = "raft.db.imported"
)

// directory is the data directory of a node on this machine.
type directory struct {
	config *config.Config
	file   string   // the present name of the old file; empty: there is none
	hasLog bool     // a log of the current format
	lock   *os.File // held only while there is no such log
}

func openDirectory(c *config.Config) (*directory, error) {
	d := &directory{config: c}
	if err := d.look(); err != nil || d.hasLog {
		return d, err
	}
	if err := os.MkdirAll(c.DataDir, 0o700); err != nil {
		return nil, err
	}
	var err error
	if d.lock, err = disk.Lock(d.path("lock")); err != nil {
		return nil, fmt.Errorf("cannot lock %s: %w; stop the node first", c.DataDir, err)
	}
	if err := d.look(); err != nil { // another import may have finished meanwhile
		d.unlock()
		return nil, err
	}
	return d, nil
}

func (d *directory) look() error {
	for _, name := range []string{"log", oldName, importedName, importingName} {
		switch _, err := os.Lstat(d.path(name)); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return err
		case name == "log":
			d.hasLog = true
		default:
			d.file = name
		}
	}
	return nil
}

func (d *directory) path(name string) string { return filepath.Join(d.config.DataDir, name) }

func (d *directory) unlock() {
	if d.lock != nil {
		_ = disk.Unlock(d.lock) // what was written is synced
		d.lock = nil
	}
}

// closeToOldNodes makes old nodes refuse the directory. They would create a new log unless the lock file names a
// process.
func (d *directory) closeToOldNodes() error {
	if _, err := d.lock.WriteAt(fmt.Appendf(nil, "%20d\n", os.Getpid()), 0); err != nil {
		return err
	}
	if err := d.lock.Sync(); err != nil {
		return err
	}
	return d.rename(importingName)
}

// finish marks the old file as imported.
func (d *directory) finish() error { return d.rename(importedName) }

func (d *directory) rename(name string) error {
	if d.file == "" || d.file == name {
		return nil
	}
	if err := os.Rename(d.path(d.file), d.path(name)); err != nil {
		return err
	}
	d.file = name
	return disk.SyncFolder(d.config.DataDir)
}
