//go:build unix

package main

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// giveToOwner gives root's files in a data directory to the directory's owner. It does nothing unless root calls it.
// That owner controls the directory's content, so no link may lead the change to a file outside.
func giveToOwner(directory string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	root, err := os.OpenRoot(directory)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil
	} else if err != nil {
		return err
	}
	defer func() { _ = root.Close() }() // nothing was written
	info, err := root.Stat(".")
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	if owner.Uid == 0 {
		return nil
	}
	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name == "lost+found" && entry.IsDir() {
			return fs.SkipDir
		}
		info, err := root.Lstat(name)
		if err != nil {
			return ignoreRemoved(err)
		}
		if file := info.Sys().(*syscall.Stat_t); file.Uid == 0 && (info.IsDir() || file.Nlink == 1) {
			return ignoreRemoved(root.Lchown(name, int(owner.Uid), int(owner.Gid)))
		}
		return nil
	})
}

// ignoreRemoved accepts that a file is gone. A node with an external store may be running during a fence jump.
func ignoreRemoved(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
