// Package disk does what every system does in its own way with files: it keeps a folder for
// one process, and makes a rename durable.
package disk

import (
	"errors"
	"fmt"
	"os"
	"runtime"
)

// ErrLocked means that another process has the lock.
var ErrLocked = errors.New("another process has locked it")

// Lock opens the file at path, makes it where there is none, and locks it until it is
// closed. The kernel closes it when the process ends, however that does. Others can still
// read it.
func Lock(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := lock(file); err != nil {
		_ = file.Close()
		return nil, err
	}
	return file, nil
}

// SyncFolder makes durable what was made, renamed or removed in a folder. Windows has no
// call for that: there the last change may be gone after a power failure.
func SyncFolder(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	folder, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(folder.Sync(), folder.Close())
}

// ReadSecret reads a file of keys, and refuses one that others than its owner may read or write.
// Modes say nothing of that on Windows, where a file inherits the access list of its folder.
func ReadSecret(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if runtime.GOOS != "windows" && info.Mode().Perm()&^0o600 != 0 {
		return nil, fmt.Errorf("%s: mode %04o lets other users access the private keys, want 0600: chmod 600 %s", path, info.Mode().Perm(), path)
	}
	return os.ReadFile(path)
}
