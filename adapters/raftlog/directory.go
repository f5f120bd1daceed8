package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/bbolt"

	"github.com/omnirelay/leadership/adapters/disk"
)

const (
	fileName = "raft.db"
	newName  = "raft.db.new" // a file being created, not yet a log
	lockName = "lock"

	ownerWidth = 20 // digits of a process id in the lock file, and to spare

	fileMode = 0o600
	dirMode  = 0o700

	// pageSize is fixed, so that a file can be moved to a machine with other pages.
	pageSize = 4096
)

// makeDirectory creates dir when it is missing and sees to it that it is still
// there after a power failure.
func makeDirectory(dir string) error {
	info, err := os.Stat(dir)
	if err == nil && !info.IsDir() {
		return &Refusal{Reason: ReasonInvalid, Path: dir, Found: "the data directory is a file",
			Remedy: "name a directory, or a path where one can be created"}
	}
	if err == nil {
		return nil
	}
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return unusable(dir, err)
	}
	return syncDirectory(filepath.Dir(dir))
}

// unusable is a refusal for what the operating system does not let us do; nil without an error.
func unusable(path string, err error) error {
	if err == nil {
		return nil
	}
	if named, ok := errors.AsType[*fs.PathError](err); ok {
		err = named.Err // the refusal names the path already
	}
	remedy := "look at the disk and at the system's own log"
	switch {
	case noRoom(err):
		remedy = "make room and start again"
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		remedy = "let the user that runs this node read and write it"
	}
	return &Refusal{Reason: ReasonInvalid, Path: path, Found: "the data directory cannot be used", Err: err, Remedy: remedy}
}

func noRoom(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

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

func inUse(dir, owner string) *Refusal {
	found := "another process uses this data directory"
	if owner != "" {
		found = fmt.Sprintf("process %s uses this data directory", owner)
	}
	return &Refusal{Reason: ReasonInUse, Path: dir, Found: found,
		Remedy: "stop it, or give this node a directory of its own"}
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

func (l *lock) release() error { return l.file.Close() }

// findFile makes the file in a directory that never held one, and refuses what cannot be a log.
func (l *Log) findFile() error {
	used := l.lock.owner() != ""
	info, err := os.Lstat(l.path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && used:
		return damaged(l.path, "the log is gone from a directory that was in use", nil)
	case errors.Is(err, fs.ErrNotExist):
		return createFile(filepath.Dir(l.path), l.id)
	case err != nil:
		return unusable(l.path, err)
	case !info.Mode().IsRegular():
		return foreign(l.path, "not a regular file")
	case info.Size() == 0:
		return damaged(l.path, "the file is empty", nil)
	}
	file, err := os.Open(l.path)
	if err != nil {
		return unusable(l.path, err)
	}
	defer file.Close()
	switch err := checkStructure(file, info.Size()); {
	case errors.Is(err, errNotBolt) && used:
		return damaged(l.path, "the start of the file was overwritten", nil)
	case errors.Is(err, errNotBolt):
		return foreign(l.path, "not a bbolt file")
	case err != nil:
		return damaged(l.path, "its pages do not add up", err)
	}
	return nil
}

// openFile opens the log file with bbolt. The returned file is bbolt's own: when
// bbolt panicked, its locks may be held, and only the file can still be closed.
func openFile(path string) (db *bbolt.DB, file *os.File, err error) {
	options := &bbolt.Options{
		// Our own lock is held already; this one only keeps bbolt's tools out.
		Timeout:  time.Second,
		PageSize: pageSize,
		// The map finds free pages in constant time. The free list is stored: without
		// it bbolt rebuilds it at opening in a goroutine of its own, where a panic or
		// a fault ends the process.
		FreelistType:   bbolt.FreelistMapType,
		NoFreelistSync: false,
		NoStatistics:   true,
		OpenFile: func(name string, flag int, mode os.FileMode) (*os.File, error) {
			file, err = os.OpenFile(name, flag, mode)
			return file, err
		},
	}
	err = shield(func() error {
		db, err = bbolt.Open(path, fileMode, options)
		return err
	})
	if err != nil && file != nil {
		file.Close() // a second close of what bbolt closed does nothing
	}
	return db, file, err
}

// createFile makes a new, empty log. It appears under its name only when it is
// complete, so that a crash in between leaves nothing half made.
func createFile(dir string, id identity) error {
	path, temp := filepath.Join(dir, fileName), filepath.Join(dir, newName)
	if err := os.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return unusable(temp, err)
	}
	begin := &state{}
	if id.store == storeRaft {
		if err := createWAL(dir, begin); err != nil {
			return err
		}
	}
	db, _, err := openFile(temp)
	if err != nil {
		return unusable(temp, err)
	}
	err = transact(db.Update, func(tx *bbolt.Tx) error { return writeEmpty(tx, id, begin) })
	if err = errors.Join(err, db.Close()); err != nil {
		return unusable(temp, err)
	}
	if err := os.Rename(temp, path); err != nil {
		return unusable(path, err)
	}
	return syncDirectory(dir)
}

func writeEmpty(tx *bbolt.Tx, id identity, begin *state) error {
	for _, name := range [][]byte{metaBucket, snapshotBucket, recordsBucket} {
		if _, err := tx.CreateBucket(name); err != nil {
			return err
		}
	}
	if err := put(tx, metaBucket, identityKey, id.encode()); err != nil {
		return err
	}
	if id.store != storeRaft {
		// There from the start: a mark that is missing later was lost.
		if err := put(tx, metaBucket, markKey, nil); err != nil {
			return err
		}
	}
	return put(tx, metaBucket, stateKey, begin.encode())
}
