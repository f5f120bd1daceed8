package raftlog

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/storage/logframe"
	"github.com/omnirelay/leadership/internal/system/disk"
)

// jumpName is the file in which a node that stands still is asked for a jump. It lies
// beside the log: a directory that has it and nothing else never held a log.
const jumpName = "jump"

// AskJump has the replica of a data directory begin with a jump: a JumpFence. It takes the
// place of what was asked for before. Nobody may use the directory.
func AskJump(dir string, c *logpb.Command) error {
	frame, err := logframe.Jump.Encode(0, c)
	if err != nil {
		return err
	}
	lock, err := takeLock(dir)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, jumpName)
	return errors.Join(unusable(path, disk.Replace(path, fileMode, frame)), lock.release())
}

// AskedJump is the jump that was asked for in a data directory, done or not; nil: none.
func AskedJump(dir string) (*logpb.Command, error) {
	path := filepath.Join(dir, jumpName)
	value, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, unusable(path, err)
	}
	c := &logpb.Command{}
	err = logframe.Jump.Decode(value, 0, c)
	if err == nil && c.GetJumpFence() == nil {
		err = errors.New("the file does not hold a jump request")
	}
	if err != nil {
		return nil, permanent{refuse(path, "remove the file and run leaderd fence jump again", "cannot read the pending fence jump: %w", err)}
	}
	return c, nil
}
