// Package disk hides how each platform locks a directory for one process and
// makes a rename durable.
package disk

import (
	"errors"
	"fmt"
	"os"
	"runtime"

	"github.com/omnirelay/leadership/internal/text/inputfile"
)

// ErrLocked means that another process has the lock.
var ErrLocked = errors.New("another process has locked it")

// Lock opens or creates the file at path, and locks it until [Unlock] is called, the file is closed or the process
// ends. Other processes can still read it.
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

// Unlock releases and closes a file that [Lock] returned. Closing alone can release the lock late, because a child
// process shares all open files between fork and exec.
func Unlock(file *os.File) error {
	if conn, err := file.SyscallConn(); err == nil {
		_ = conn.Control(unlock) // Close reports a file that is nil or closed
	}
	return file.Close()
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

// ReadSecret reads a text file of keys. Only its owner may write it, and only its owner and group may read it, as with
// a Kubernetes secret of mode 0440. Modes say nothing of that on Windows, where a file inherits the access list of its
// directory.
func ReadSecret(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if runtime.GOOS != "windows" && info.Mode().Perm()&^0o640 != 0 {
		return nil, fmt.Errorf("%s: mode %04o lets other users access the private keys, want 0600: chmod 600 %s; the group may also have read access, as with 0640 or 0440", path, info.Mode().Perm(), path)
	}
	return inputfile.Read(path, inputfile.MaxSize)
}
