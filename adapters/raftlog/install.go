package raftlog

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Exists reports whether a data directory holds, or held, a log.
func Exists(dir string) (bool, error) {
	_, err := os.Lstat(filepath.Join(dir, fileName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, unusable(dir, err)
}

// Copy copies the log of a data directory into an empty one, also while a node writes it. What was
// copied before and what after a change does not fit together: then Open refuses the copy as damaged.
func Copy(dir, to string) error {
	from, err := os.Open(filepath.Join(dir, fileName))
	if err != nil {
		return err
	}
	defer from.Close()
	copied, err := os.OpenFile(filepath.Join(to, fileName), os.O_WRONLY|os.O_CREATE|os.O_EXCL, fileMode)
	if err != nil {
		return err
	}
	_, err = io.Copy(copied, from)
	if err = errors.Join(err, copied.Close()); err != nil {
		return err
	}
	parts, err := fs.Glob(os.DirFS(dir), walPrefix+"*")
	for _, part := range parts {
		err = errors.Join(err, os.CopyFS(filepath.Join(to, part), os.DirFS(filepath.Join(dir, part))))
	}
	return err
}

// Install makes the log in the directory staged the log of dir, which must have none, and the
// jump that was asked for there (AskJump) its first. Both must be on one file system; nobody may
// use staged.
func Install(dir, staged string) error {
	lock, err := takeLock(dir)
	if err != nil {
		return err
	}
	defer lock.file.Close()
	switch there, err := Exists(dir); {
	case err != nil:
		return err
	case there:
		return &Refusal{Reason: ReasonInvalid, Path: dir, Found: "this data directory holds a log already", Remedy: "name an empty one, or move that log away"}
	}
	parts, err := fs.Glob(os.DirFS(staged), walPrefix+"*")
	if err != nil {
		return err
	}
	// The file that makes all of it count comes last.
	for _, name := range append(parts, jumpName, fileName) {
		if err := os.Rename(filepath.Join(staged, name), filepath.Join(dir, name)); err != nil {
			return unusable(dir, err)
		}
	}
	return syncDirectory(dir)
}
