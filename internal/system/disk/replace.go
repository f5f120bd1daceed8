package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Replace makes a file, or puts data in the place of one, durably: a reader, also after a crash,
// finds the old or the new content whole. Nobody else may write it.
func Replace(path string, mode fs.FileMode, data []byte) error {
	return replace(path, path+".new", mode, os.O_TRUNC, func(f *os.File) error {
		_, err := f.Write(data)
		return errors.Join(err, f.Chmod(mode))
	})
}

// Stream is Replace with what write writes, by way of the file fresh, which must be in the same
// folder and not exist. Several may do so at once, each with a fresh of its own: the last one counts.
// Unlike Replace, it accepts a file system that dictates the mode, as an SMB share does, so it is not for keys.
func Stream(path, fresh string, mode fs.FileMode, write func(io.Writer) error) error {
	return replace(path, fresh, mode, os.O_EXCL, func(f *os.File) error {
		err := write(f)
		_ = f.Chmod(mode) // it can only widen the mode with which the file was created
		return err
	})
}

// Change is Replace with what content returns, while no other process changes the file: the one
// FILE.new can be made by one only, so that no change is lost. A file that is shared only with its group keeps its
// user, its group and the group's read access.
func Change(path string, mode fs.FileMode, content func() ([]byte, error)) error {
	if file, err := filepath.EvalSymlinks(path); err == nil {
		path = file
	}
	old, err := os.Stat(path)
	shared := err == nil && old.Mode().Perm()&0o077 == 0o040
	if shared {
		mode |= 0o040
	}
	err = replace(path, path+".new", mode, os.O_EXCL, func(f *os.File) error {
		data, err := content()
		if err == nil && shared {
			err = copyOwner(f, old)
		}
		if err == nil {
			_, err = f.Write(data)
			err = errors.Join(err, f.Chmod(mode))
		}
		return err
	})
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s.new exists: another change is under way or was interrupted; if none is running, remove that file", path)
	}
	return err
}

func replace(path, fresh string, mode fs.FileMode, how int, write func(*os.File) error) error {
	f, err := os.OpenFile(fresh, os.O_WRONLY|os.O_CREATE|how, mode&^0o077) // until its group is settled
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(fresh, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(fresh))
	}
	return SyncFolder(filepath.Dir(path))
}
