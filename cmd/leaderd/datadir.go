package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/internal/text/shellword"
)

// changeData runs a command that writes to the data directories of stopped nodes. If root runs it, the directories'
// owners get the new files, even after a failure. Otherwise the nodes could not open them.
func changeData(configs []*config.Config, change func() error) error {
	err := explainMissingDirectory(configs, change())
	for _, c := range configs {
		if failed := giveToOwner(c.DataDir); failed != nil {
			failed = fmt.Errorf("cannot give the files in %s to its owner: %w; use chown -R before you start the node", c.DataDir, failed)
			err = errors.Join(err, failed)
		}
	}
	return err
}

// explainMissingDirectory adds the remedy if a data directory was moved aside, and this user may not create a new one.
func explainMissingDirectory(configs []*config.Config, err error) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	for _, c := range configs {
		if _, missing := os.Stat(c.DataDir); errors.Is(missing, fs.ErrNotExist) {
			name := "USER"
			if u, unknown := user.Current(); unknown == nil {
				name = u.Username
			}
			return fmt.Errorf("%w; if the data directory is missing, create it with `sudo %s`", err,
				commandline.Quote("install", "-d", "-o", name, shellword.Name(c.DataDir)))
		}
	}
	return err
}
