package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
)

// disk is a [log.Disk] that rewrites one file, which suits a small registry. For a large one, append the batches to a journal and
// replay them with [log.Boot.After], or use package adapters/raftlog.
type disk struct {
	path  string
	state log.Boot
}

// openDisk fails on a file that it cannot read, because a replica that forgets its state could vote twice.
func openDisk(path string) (*disk, error) {
	d := &disk{path: path}
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return d, nil
	} else if err != nil {
		return nil, err
	}
	return d, json.Unmarshal(data, &d.state)
}

// Prepare has nothing to write ahead, because a later batch carries the checkpoint.
func (*disk) Prepare(*raftpb.Snapshot) error { return nil }

// Persist makes a batch durable. A crash leaves either the old file or the new one.
func (d *disk) Persist(b log.Batch) error {
	d.state = d.state.After(&b)
	data, err := json.Marshal(d.state)
	if err != nil {
		return err
	}
	file, err := os.Create(d.path + ".new")
	if err != nil {
		return err
	}
	_, err = file.Write(data)
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), d.path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(d.path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
