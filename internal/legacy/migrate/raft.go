package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/disk"
	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/node/nodeconfig"
	"github.com/omnirelay/leadership/internal/tool/backup"
)

// A raft source is closed by moving each log aside: a node refuses to start from a used directory without one.
const (
	// AsideName is the subdirectory in which a data directory keeps its contents from before a migration.
	AsideName = "before-migration"
)

func withRaftSource(configs []*config.Config, use func(*source) error) error {
	place := nodeconfig.Place(configs[0]) + "\n"
	noteOf := func(c *config.Config) note { return parseNote(nodeconfig.Migration(c)) }
	isAside := func(c *config.Config) bool {
		there, _ := raftlog.Exists(c.DataDir) // reading the log reports the error
		return noteOf(c).stage > copying || noteOf(c).stage == copying && !there
	}
	src := &source{}
	for _, c := range configs {
		if n := noteOf(c); n.stage > src.note.stage {
			src.note = n
		}
	}
	src.read = func(use func(*backup.StoredLog) error) error {
		var logs []*config.Config
		for _, c := range configs {
			if logs = append(logs, new(*c)); isAside(c) {
				logs[len(logs)-1].DataDir = filepath.Join(c.DataDir, AsideName)
			}
		}
		return backup.ReadNodes(logs, use)
	}
	src.set = func(n note) error {
		for _, c := range configs {
			if err := withDirectory(c, func() error { return noteDirectory(c.DataDir, isAside(c), n, place) }); err != nil {
				return err
			}
		}
		return nil
	}
	if src.note.stage < migrated {
		if err := src.read(func(log *backup.StoredLog) error { return checkRaftSource(configs, log) }); err != nil {
			return err
		}
	}
	return use(src)
}

// checkRaftSource requires a majority of the voters, stopped: they have every committed entry, and the
// others cannot serve without them.
func checkRaftSource(configs []*config.Config, log *backup.StoredLog) error {
	voters, given := 0, 0
	for _, n := range log.Registry.Nodes() {
		if n.Stage != registry.NodeLearner {
			if voters++; slices.ContainsFunc(configs, func(c *config.Config) bool { return c.Replica() == n.ID && !slices.Contains(log.Damaged, c.NodeID) }) {
				given++
			}
		}
	}
	switch {
	case log.Registry.ClusterID() == "":
		return fmt.Errorf("%s holds no registry yet", nodeconfig.Place(configs[0]))
	case log.JumpsTo > 0:
		return errors.New("the source has a pending fence jump; start its nodes once before you migrate it")
	case given <= voters/2:
		return fmt.Errorf("--from names %d of %d voters; give the files of a majority whose logs are not damaged", given, voters)
	}
	for _, c := range configs {
		if err := withDirectory(c, func() error { return nil }); err != nil {
			return err
		}
	}
	return nil
}

// noteDirectory writes the note and moves the log aside. The zero note undoes both.
func noteDirectory(dir string, isAside bool, n note, place string) error {
	path := filepath.Join(dir, nodeconfig.MigrationFile)
	if n.stage == 0 {
		if isAside {
			if err := backup.MoveLog(filepath.Join(dir, AsideName), dir); err != nil {
				return err
			}
		}
		return os.RemoveAll(path)
	}
	if err := disk.Replace(path, 0o600, []byte(place+n.String())); err != nil || isAside {
		return err
	}
	return setAside(dir)
}

// withDirectory holds the lock on a node's data directory while use runs.
func withDirectory(c *config.Config, use func() error) error {
	if err := os.MkdirAll(c.DataDir, 0o700); err != nil {
		return err
	}
	lock, err := disk.Lock(filepath.Join(c.DataDir, "lock"))
	if err != nil {
		return fmt.Errorf("%s: cannot lock %s: %w; stop the node first", c.NodeID, c.DataDir, err)
	}
	defer func() { _ = disk.Unlock(lock) }()
	return use()
}

// raftRegistry returns the registry in a node's raft log, or nil if its data directory has no readable one.
func raftRegistry(c *config.Config) (g *registry.Registry) {
	asRaft := *c
	asRaft.Registry.Store = config.StoreRaft
	_ = backup.ReadNodes([]*config.Config{&asRaft}, func(log *backup.StoredLog) error { g = log.Registry; return nil }) // an error leaves g nil
	return g
}

// setAside moves the log of a data directory, if it has one, into AsideName. It deletes nothing.
func setAside(dir string) error {
	if there, err := raftlog.Exists(dir); err != nil || !there {
		return err
	}
	aside := filepath.Join(dir, AsideName)
	if err := os.Rename(aside, fmt.Sprint(aside, "-", time.Now().UnixNano())); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Mkdir(aside, 0o700); err != nil {
		return err
	}
	return backup.MoveLog(dir, aside)
}
