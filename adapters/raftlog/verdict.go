package raftlog

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/system/disk"
)

const (
	// verdictName is the file that keeps a replica halted. Operators read it, and may delete it.
	verdictName = "halted"
	// haltUnreadable is the cause of a verdict whose file cannot be read.
	haltUnreadable log.HaltCause = "unreadable"
)

type verdictJSON struct {
	Cause  log.HaltCause `json:"cause"`
	Reason string        `json:"reason"`
	Build  string        `json:"build"`
}

func (l *Log) persistVerdict(v log.Verdict) error {
	if err := l.shed.retry(func() error { return writeVerdict(filepath.Dir(l.folder), v) }); err != nil {
		return l.shut("record the halt", err)
	}
	return nil
}

// writeVerdict stores a verdict durably. The zero verdict removes the stored one.
func writeVerdict(dir string, v log.Verdict) error {
	path := filepath.Join(dir, verdictName)
	if v == (log.Verdict{}) {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return disk.SyncFolder(dir)
	}
	data, err := json.MarshalIndent(verdictJSON{v.Cause, v.Reason, v.Build}, "", "  ")
	if err != nil {
		return err
	}
	return disk.Replace(path, fileMode, append(data, '\n'))
}

// readVerdict returns the stored verdict, or nil if there is none. A file that cannot be read is still a verdict.
func readVerdict(dir string) *log.Verdict {
	path := filepath.Join(dir, verdictName)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var v verdictJSON
	if err == nil {
		err = json.Unmarshal(data, &v)
	}
	if err == nil && v.Cause == "" {
		err = errors.New("it names no cause")
	}
	if err != nil {
		return &log.Verdict{Cause: haltUnreadable, Reason: fmt.Sprintf("cannot read why this node halted from %s: %v; look for the cause in the node's earlier log messages", path, err)}
	}
	return &log.Verdict{Cause: v.Cause, Reason: v.Reason, Build: v.Build}
}
