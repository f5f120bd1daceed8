package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/system/disk"
)

const (
	folderName = "log"
	newName    = "log.new" // a folder being created, not yet a log
	lockName   = "lock"

	// format1Name is the log of release 0.1. The importer renames it with these suffixes while it works, and
	// when it has finished.
	format1Name     = "raft.db"
	importingSuffix = ".importing"
	importedSuffix  = ".imported"

	ownerWidth = 20 // digits of a process id in the lock file, and to spare

	fileMode = 0o600
	dirMode  = 0o700
)

// makeDirectory creates dir when it is missing and sees to it that it is still
// there after a power failure.
func makeDirectory(dir string) error {
	info, err := os.Stat(dir)
	if err == nil && !info.IsDir() {
		return refuse(dir, "set dataDir to a directory, or to a path where one can be created", "the data directory is a file")
	}
	if err == nil {
		return nil
	}
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return unusable(dir, err)
	}
	return syncDirectory(filepath.Dir(dir))
}

func syncDirectory(dir string) error { return unusable(dir, disk.SyncFolder(dir)) }

// lock is this process's hold on a data directory. The kernel ends it with the
// process, however that ends: whoever has it knows that no earlier owner lives.
type lock struct {
	file *os.File
	path string
	name uint64 // see nameLock
}

// takeLock makes the directory if it is missing.
func takeLock(dir string) (*lock, error) {
	if err := makeDirectory(dir); err != nil {
		return nil, err
	}
	l := &lock{path: filepath.Join(dir, lockName)}
	var err error
	l.file, err = disk.Lock(l.path)
	switch {
	case errors.Is(err, disk.ErrLocked):
		return nil, inUse(dir, l.owner())
	case err != nil:
		return nil, unusable(l.path, err)
	}
	l.name = nameLock(l.file)
	return l, nil
}

func inUse(dir, owner string) error {
	who := "another process"
	if owner != "" {
		who = "process " + owner
	}
	return refuse(dir, "stop it, or give this node a directory of its own", "%s uses this data directory", who)
}

// owner is the process id of whoever opened a log here last, empty when nobody did.
func (l *lock) owner() string {
	text, _ := os.ReadFile(l.path) // what cannot be read is no number
	owner := strings.TrimSpace(string(text))
	if _, err := strconv.ParseUint(owner, 10, 63); err != nil {
		return ""
	}
	return owner
}

// sign notes who holds the lock. It also marks the directory as used. The width is
// fixed, so that it is written in place and needs no room on a full disk.
func (l *lock) sign() error {
	_, err := l.file.WriteAt(fmt.Appendf(nil, "%*d\n", ownerWidth, os.Getpid()), 0)
	return unusable(l.path, err)
}

func (l *lock) release() error { return disk.Unlock(l.file) }

// Exists reports whether a data directory holds a log. It fails if the directory holds data of release 0.1
// that has not been imported.
func Exists(dir string) (bool, error) {
	if err := refuseFormat1(dir); err != nil {
		return false, err
	}
	return hasLog(dir)
}

func hasLog(dir string) (bool, error) {
	_, err := os.Lstat(filepath.Join(dir, folderName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, unusable(dir, err)
}

func present(dir, name string) bool {
	_, err := os.Lstat(filepath.Join(dir, name))
	return err == nil
}

// refuseFormat1 refuses a directory whose only data is that of release 0.1.
func refuseFormat1(dir string) error {
	for _, name := range []string{format1Name, format1Name + importingSuffix} {
		if present(dir, name) && !present(dir, folderName) {
			return refuse(filepath.Join(dir, name),
				"stop all nodes and run `leaderd import --config FILE` with this node's configuration; do not delete it, or the registry is lost",
				"this is data of release 0.1, which must be imported once")
		}
	}
	return nil
}

// findFolder makes the log in a directory that was never used, and refuses what else lies in its place there.
func findFolder(o Options, used bool) error {
	used = used || present(o.Dir, format1Name+importedSuffix)
	there, err := Exists(o.Dir)
	switch {
	case err != nil:
		return err
	case !there && used:
		return errors.New("the file is missing, although the directory has been used")
	case !there:
		return unusable(o.Dir, create(o))
	}
	_, err = os.Stat(filepath.Join(o.folder(), stateName))
	if !used && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)) && !present(o.folder(), stateCopyName) {
		return refuse(o.folder(), "check the configured data directory; if that belongs to something else, give this node a directory of its own", "this is not a leaderd log")
	}
	return nil
}

// create makes a new, empty log. It appears under its name only when it is complete, so that a crash in
// between leaves nothing half made.
func create(o Options) error {
	s := state{&logpb.DiskState{ClusterId: o.ClusterID, Node: uint64(o.NodeID), Store: o.store()}, schema}
	fresh := filepath.Join(o.Dir, newName)
	if err := cmp.Or(os.RemoveAll(fresh), os.Mkdir(fresh, dirMode)); err != nil {
		return err
	}
	if s.Store == storeRaft {
		s.FirstSegment, s.LastSegment, s.HeadersFrom = 1, 1, 1
		s.allowTerm(0)
		if err := disk.Replace(filepath.Join(fresh, segmentName(1)), fileMode, headerBlock(1, 1)); err != nil {
			return err
		}
	}
	files := stateFiles{folder: fresh}
	if err := errors.Join(files.write(s), files.close()); err != nil {
		return err
	}
	return move(fresh, o.folder())
}

// move renames, durably.
func move(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return unusable(to, err)
	}
	return syncDirectory(filepath.Dir(to))
}

// HoldsData is like [Exists], but reports false for the intact, empty raft log of a node that has only waited for its cluster to
// be bootstrapped, or to be added to it. Such a log has no entry and no vote.
func HoldsData(dir string) (bool, error) {
	if there, err := Exists(dir); err != nil || !there {
		return false, err
	}
	return !isBlank(dir), nil
}

func isBlank(dir string) bool {
	o := Options{Dir: dir}
	s, _, err := readState(o.folder())
	if err != nil {
		return false
	}
	o.ClusterID, o.NodeID = s.ClusterId, core.NodeID(s.Node)
	f, err := readFolder(o)
	return err == nil && f.boot.Damage == nil && f.boot.Snapshot == nil && len(f.boot.Entries) == 0 && f.boot.Founding() != log.FoundingOver
}

// Install makes the log in the directory staged the log of dir, which must hold no data (see [HoldsData]), and the
// jump that was asked for there (AskJump) its first. Both must be on one file system; nobody may
// use staged.
func Install(dir, staged string) error {
	lock, err := takeLock(dir)
	if err != nil {
		return err
	}
	defer lock.file.Close()
	switch there, err := hasLog(dir); {
	case err != nil:
		return err
	case there && !isBlank(dir):
		return refuse(dir, "use an empty directory, or move the existing log away", "this data directory holds a log already")
	case there: // in one step, so that a crash leaves no part of it
		if err := move(filepath.Join(dir, folderName), filepath.Join(staged, newName)); err != nil {
			return err
		}
	}
	if err := writeVerdict(dir, log.Verdict{}); err != nil { // it was about an earlier log
		return unusable(dir, err)
	}
	// In this order: without its jump, the log would give fences again.
	if err := move(filepath.Join(staged, jumpName), filepath.Join(dir, jumpName)); err != nil {
		return err
	}
	return move(filepath.Join(staged, folderName), filepath.Join(dir, folderName))
}
